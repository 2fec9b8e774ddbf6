# Why the mutants that no seed and no test kills do no harm. `npm run mutants:all` reads this file.
# The judgements are model-labelled: a language model made them by reading the code.
#
#   equivalent   No output, status or stored byte changes. It may cost time or an allocation.
#   defensive    It weakens an assertion, or a guard against what no present caller does.
#   tolerable    Something changes, but no promise is broken.
#
# `code` is a hash of the compiled function. If that changes, `npm test` fails and names the new hash:
# check the judgements again before you enter it. A change to a caller can also make a reason false,
# which nothing notices. A mutant reads "original => replacement"; (2) is the second such one.

raft/candidate Round.voteReplied:
  code: 60193faf60
  judgements:
    - kind: equivalent
      why: A refusal of a later term has made the server a follower before it is counted (Raft.#raisesTerm), so the term here is at most the server's own, which is at most the asked one.
      mutants:
        - term <= this.#askedTerm => true
raft/configuration Configuration.constructor:
  code: 55edebd0c6
  judgements:
    - kind: equivalent
      why: "The only caller, Server's constructor, calls takeChange at once and discards the result. That sets #reported to the membership in force either way."
      mutants:
        - this.#reported = membership; => (removed)
raft/configuration Configuration.truncated:
  code: fbf7ea274d
  judgements:
    - kind: equivalent
      why: "A shortcut. If the membership in force is before `from`, so are all others: the assertion holds, the filter removes nothing, and #update finds the same one."
      mutants:
        - this.#effective.index < from => false
raft/disk-health DiskHealth.deadline:
  code: c0a7ab3361
  judgements:
    - kind: equivalent
      why: The result is then later than NEVER. Its users compare it with the present, or take the earlier of it and a time that is at most NEVER.
      mutants:
        - since === NEVER => false
raft/follower Follower.snapshotReceived:
  code: b82b6b69f7
  judgements:
    - kind: equivalent
      why: The term at the commit index is always known, and a snapshot with another term there has returned already. So the second branch verifies the same index, and its commit changes nothing.
      mutants:
        - at.index <= server.commitIndex => at.index < server.commitIndex
raft/follower Follower.#verify:
  code: b4bf86c4d7
  judgements:
    - kind: equivalent
      why: If both are equal, the assignment writes the value that is there.
      mutants:
        - index > this.#verifiedIndex => index >= this.#verifiedIndex
raft/follower Follower.#contacted:
  code: a7ee0adb32
  judgements:
    - kind: equivalent
      why: If both are equal, the assignment writes the value that is there.
      mutants:
        - round > this.#round => round >= this.#round
raft/follower Follower.#matches:
  code: fa4625efda
  judgements:
    - kind: equivalent
      why: The term at the commit index is always known, so prevIndex is never the commit index when its term is null.
      mutants:
        - prevIndex <= this.#server.commitIndex => prevIndex < this.#server.commitIndex
raft/follower Follower.#knownEntries:
  code: 729e9bde7f
  judgements:
    - kind: equivalent
      why: A shortcut. After the log's last index, the loop returns 0 at the first entry, and the length is 0 if there is none.
      mutants:
        - prevIndex === log.lastIndex => false
raft/forwarded-reads ForwardedReads.#isDue:
  code: 7267a042e7
  judgements:
    - kind: equivalent
      why: "#isDue is read only while #asked has reads, and maybeAsk sets it to false whenever it fills #asked."
      mutants:
        - false => true
raft/forwarded-reads ForwardedReads.timePassed:
  code: 7fb63cf516
  judgements:
    - kind: tolerable
      why: "#isDue is set already, and the first output with a leader and a durable term sends the request. So this time only decides whether a server with waiting reads also wakes once in each heartbeat interval, with nothing to do."
      mutants:
        - this.#asked.length > 0 => this.#asked.length >= 0
        - this.#asked.length > 0 => this.#asked.length <= 0
        - this.#asked.length > 0 => true
        - this.#asked.length > 0 => false
    - kind: equivalent
      why: A shortcut. If no read is late, both filters keep all reads.
      mutants:
        - late.length === 0 => false
raft/forwarded-reads ForwardedReads.answered:
  code: 321231ceb5
  judgements:
    - kind: tolerable
      why: "The old time counts only while later reads wait and have not been asked. It then causes one needless deadline event, which clears it. The next request resets it and #isDue."
      mutants:
        - this.#repeatAt = NEVER; => (removed)
raft/forwarded-reads ForwardedReads.takeAll:
  code: b43ce89fe8
  judgements:
    - kind: tolerable
      why: "The old time counts only while later reads wait and have not been asked. It then causes one needless deadline event, which clears it. The next request resets it and #isDue."
      mutants:
        - this.#repeatAt = NEVER; => (removed)
raft/journal Journal.setHardState:
  code: b68d5735e0
  judgements:
    - kind: equivalent
      why: The hard state gets a field `loss` that is undefined. Its readers compare that with undefined or give it a default; none asks whether the field exists.
      mutants:
        - loss === undefined => false
raft/journal Journal.persisted:
  code: f21f7d3be0
  judgements:
    - kind: equivalent
      why: "A write ends at or after the durable index when it is taken, earlier writes end no later, and #lowerDurable lowers all of them together. So a confirmed write never ends before the durable index."
      mutants:
        - write.lastIndex > this.#durableIndex => true
    - kind: equivalent
      why: If both are equal, the assignment writes the value that is there.
      mutants:
        - write.lastIndex > this.#durableIndex => write.lastIndex >= this.#durableIndex
raft/journal Journal.hardStatePersisted:
  code: 0e2775f6f4
  judgements:
    - kind: equivalent
      why: If both are equal, the assignment writes the value that is there.
      mutants:
        - writeId > this.#hardStateConfirmed => writeId >= this.#hardStateConfirmed
raft/journal Journal.#lowerDurable:
  code: 574a7b6105
  judgements:
    - kind: equivalent
      why: If both are equal, the assignment writes the value that is there.
      mutants:
        - this.#durableIndex > lastKept => this.#durableIndex >= lastKept
        - write.lastIndex > lastKept => write.lastIndex >= lastKept
raft/leader/leader-reads LeaderReads.release:
  code: ac2bc0c52b
  judgements:
    - kind: equivalent
      why: A splice of no elements changes nothing.
      mutants:
        - released > 0 => true
        - released > 0 => released >= 0
    - kind: tolerable
      why: The deadline of a read that is answered stays, and causes one needless deadline event. Then takeLate finds no late read and computes it anew.
      mutants:
        - this.#waiting === 0 => false
        - this.#deadline = NEVER; => (removed)
raft/leader/leader-reads LeaderReads.takeLate:
  code: 4deb1c5af4
  judgements:
    - kind: tolerable
      why: A shortcut. Before the earliest deadline no read is late, so the rest only computes that deadline anew, which can save a needless deadline event.
      mutants:
        - now < this.#deadline => false
raft/leader/leader-reads LeaderReads.takeAll:
  code: bbd279dda5
  judgements:
    - kind: defensive
      why: Its only caller is Leader.resign, and Raft.#becomeFollower replaces the leader, with its reads, in the same step.
      mutants:
        - this.#batches = []; => (removed)
        - this.#fresh = []; => (removed)
        - this.#waiting = 0; => (removed)
        - this.#deadline = NEVER; => (removed)
raft/leader/leader Leader.propose:
  code: 2533a7ba53
  judgements:
    - kind: equivalent
      why: With nothing uncommitted, the condition below accepts the draft without reading bytesMax.
      mutants:
        - uncommitted > 0 => uncommitted >= 0
        - uncommitted > 0 => true
raft/leader/leader Leader.appendReplied:
  code: 5d99a504c7
  judgements:
    - kind: defensive
      why: Raft.#reasonToDrop lets a reply through to a leader only from another member or a tracked peer, and the table has each other member.
      mutants:
        - peer === undefined => false
    - kind: tolerable
      why: A refusal that also claims entries beyond the leader's log is dropped. Every correct follower sends matchIndex 0 and no waitingIndex with a refusal.
      mutants:
        - reply.conflict === null => true
    - kind: tolerable
      why: "#maybeCommit applies the whole rule itself, so a further call commits only what a majority has on disk. It costs time, and can commit sooner after the voters have changed."
      mutants:
        - isProgress || lossState === "recovered" => true
raft/leader/leader Leader.flush:
  code: 4e2a1e5ead
  judgements:
    - kind: equivalent
      why: A shortcut. Without waiting reads there are no batches, so release answers nothing.
      mutants:
        - this.#reads.waiting > 0 => true
        - this.#reads.waiting > 0 => this.#reads.waiting >= 0
raft/leader/leader Leader.resign:
  code: b743c9fe45
  judgements:
    - kind: defensive
      why: Raft.#becomeFollower, which calls this through keepReads, replaces the leader in the same step. Nothing reads the field again.
      mutants:
        - this.#pending = []; => (removed)
        - this.#changeId = null; => (removed)
raft/leader/leader Leader.#refuse:
  code: 3dc2cbd018
  judgements:
    - kind: equivalent
      why: The refusal gets a field `what` that is undefined, which no reader tells from an absent one.
      mutants:
        - what === undefined => false
raft/leader/leader Leader.#append:
  code: 64d68d8b92
  judgements:
    - kind: tolerable
      why: The entry gets an optional field that is undefined. Only a user's state machine that lists the keys of its `head` could tell that from an absent one.
      mutants:
        - draft.control !== undefined => true
        - draft.partition !== undefined => true
        - draft.transaction !== undefined => true
        - draft.idempotency !== undefined => true
raft/leader/leader Leader.#maybeCommit:
  code: e4705aa339
  judgements:
    - kind: equivalent
      why: "The flag only saves calls of #configurationCommitted. It is false only while the membership is committed, is not joint, has this server as a voter, and each removed peer has its time. Then that call does nothing."
      mutants:
        - this.#isChanging => true
raft/leader/leader Leader.#configurationCommitted:
  code: da4460f690
  judgements:
    - kind: equivalent
      why: "The flag only saves calls of #configurationCommitted. It is false only while the membership is committed, is not joint, has this server as a voter, and each removed peer has its time. Then that call does nothing."
      mutants:
        - this.#isChanging = false; => (removed)
        - false => true
raft/leader/leader Leader.#quorumDeadline:
  code: bbe630e6ed
  judgements:
    - kind: equivalent
      why: The result is then later than NEVER. hasLostQuorum compares it with the present, and the deadline takes the earlier of it and the next heartbeat.
      mutants:
        - contactAt === NEVER => false
raft/leader/leadership-transfer LeadershipTransfer.request:
  code: a985ca68b6
  judgements:
    - kind: equivalent
      why: The next test refuses null with the same verdict, because the voters do not include it. The comparison is for the compiler.
      mutants:
        - to === null => false
raft/leader/leadership-transfer LeadershipTransfer.declined:
  code: d3a652483e
  judgements:
    - kind: defensive
      why: "If the sender is no peer, the second test returns: a successor is always a peer, because the members do not change during a transfer."
      mutants:
        - peer === undefined => false
    - kind: equivalent
      why: The table has no peer for null, so the second test returns. The comparison is for the compiler.
      mutants:
        - next === null => false
raft/leader/membership-change invalidTarget:
  code: d07ba3fcfb
  judgements:
    - kind: equivalent
      why: In a sorted list, the first name that equals the one before it is also the first that equals the one after it.
      mutants:
        - at + 1 => at - 1
raft/leader/peers PeerTable.timePassed:
  code: 9784d93ef1
  judgements:
    - kind: tolerable
      why: A removed member is forgotten at the leader's next deadline, if this one falls exactly on the limit. It gets one more round of heartbeats.
      mutants:
        - now < until => now <= until
raft/leader/peers PeerTable.answers:
  code: b44b1e63ab
  judgements:
    - kind: defensive
      why: "Each caller has found the peer before: isSilent by tracks, a transfer by mayLead, and neededButUnfit by has."
      mutants:
        - peer !== undefined => true
raft/leader/progress Progress.#isUnread:
  code: 53fd5c8b96
  judgements:
    - kind: equivalent
      why: It is read only for a peer that needs a commit notice, whose matchIndex is above 0. The acknowledgement that raised it has called setUnread.
      mutants:
        - false => true
raft/leader/progress Progress.constructor:
  code: 0a1faf1f26
  judgements:
    - kind: equivalent
      why: retryStuck reads it only while a probe or an append is in flight, and everything that puts the first one in flight sets it.
      mutants:
        - this.#waitingSince = now; => (removed)
raft/leader/progress Progress.#waitsForRoom:
  code: 7b532b8e04
  judgements:
    - kind: equivalent
      why: A shortcut. If the commit index is at most matchIndex, so is `last`. The bytes between them are then at most 0, which is below the limit.
      mutants:
        - commitIndex <= this.#matchIndex => false
        - commitIndex <= this.#matchIndex => commitIndex < this.#matchIndex
raft/leader/progress Progress.mayBeSuccessor:
  code: f745f0ad85
  judgements:
    - kind: tolerable
      why: A voter that has declined is avoided for one microsecond longer. At time 0 all voters count as having declined, which ranks them as before.
      mutants:
        - now >= this.#declinesUntil => now > this.#declinesUntil
raft/leader/progress Progress.readWaits:
  code: e33e9a5b64
  judgements:
    - kind: equivalent
      why: If both are equal, the assignment writes the value that is there.
      mutants:
        - readIndex > this.#readIndex => readIndex >= this.#readIndex
    - kind: equivalent
      why: Reads are answered in the order of their rounds, and a round's read index never falls. So the new index is never the lower one.
      mutants:
        - readIndex > this.#readIndex => true
raft/leader/progress Progress.answered:
  code: 1b1ac8e7c9
  judgements:
    - kind: equivalent
      why: If both are equal, the assignment writes the value that is there.
      mutants:
        - round > this.#round => round >= this.#round
raft/leader/progress Progress.commitSent:
  code: b5d64baa21
  judgements:
    - kind: equivalent
      why: If both are equal, the assignment writes the value that is there.
      mutants:
        - commitIndex > this.#sentCommit => commitIndex >= this.#sentCommit
raft/leader/progress Progress.#maybeLeaveSnapshot:
  code: e60f458c54
  judgements:
    - kind: tolerable
      why: The next mayAppend finds that the next entry is not recent, with nothing in flight, and returns to probing. The same output sends the snapshot, and only a status before it shows the other mode.
      mutants:
        - "!this.needsSnapshot(startIndex) => true"
raft/leader/transfer Transfers.#isDeclined:
  code: 7c7b014454
  judgements:
    - kind: equivalent
      why: It is read only while there is a transfer, and begin sets it to false.
      mutants:
        - false => true
raft/leader/transfer Transfers.follow:
  code: cd2f0c5c00
  judgements:
    - kind: defensive
      why: The only caller, Raft.#checkTransfer, returns before if there is no transfer.
      mutants:
        - transfer === null => false
        - false => true
    - kind: tolerable
      why: The result counts only if this server has just been elected again, with nothing of its term committed. If it is fit, transferAborted then does nothing. If it is no voter or its disk has hung, it steps down at once, which costs one election.
      mutants:
        - false => true (2)
raft/message-check malformedMessage:
  code: 74db84e543
  judgements:
    - kind: tolerable
      why: The largest term is one lower. The limit is arbitrary, and elections would take thousands of years to reach it.
      mutants:
        - message.term > TERM_MAX => message.term >= TERM_MAX
raft/message-check malformedSnapshot:
  code: 9bea26154c
  judgements:
    - kind: tolerable
      why: The largest term is one lower. The limit is arbitrary, and elections would take thousands of years to reach it.
      mutants:
        - term > TERM_MAX => term >= TERM_MAX
raft/outbox Outbox.release:
  code: 9342321a25
  judgements:
    - kind: equivalent
      why: A shortcut. If no held message is due, the rest keeps them all and sends nothing.
      mutants:
        - this.#held.length === 0 => false
        - due.length === 0 => false
raft/outbox Outbox.isHolding:
  code: b9c27f5df8
  judgements:
    - kind: defensive
      why: Only an assertion in Raft.check reads it.
      mutants:
        - this.#held.length !== 0 => false
raft/outbox Outbox.forgetRequests:
  code: d3b1f94614
  judgements:
    - kind: equivalent
      why: A shortcut. Filtering an empty list gives an empty list.
      mutants:
        - this.#held.length === 0 => false
raft/outbox Outbox.forgetHeld:
  code: b3ae54b802
  judgements:
    - kind: equivalent
      why: An empty list is replaced by a new empty one.
      mutants:
        - this.#held.length > 0 => true
        - this.#held.length > 0 => this.#held.length >= 0
raft/peer-logs PeerLogs.isWaitLimited:
  code: 7df44c15b7
  judgements:
    - kind: tolerable
      why: A host of the library sees true before the first admit. It has a meaning only while `awaited` names a peer, and admit sets it whenever it sets that.
      mutants:
        - false => true
raft/peer-logs PeerLogs.reported:
  code: 624a55e855
  judgements:
    - kind: equivalent
      why: A table of MEMBERS_MAX reports has an oldest one. The comparison is for the compiler.
      mutants:
        - oldest !== undefined => true
raft/peer-logs PeerLogs.admit:
  code: eed6852d3d
  judgements:
    - kind: tolerable
      why: The end of a voter's log counts for one microsecond longer.
      mutants:
        - now < log.endCountsUntil => now <= log.endCountsUntil
raft/quorum majorityValue:
  code: dda4d6421f
  judgements:
    - kind: equivalent
      why: At place 0 the element before is undefined, and `undefined < value` ends the loop as well.
      mutants:
        - place > 0 => true
        - place > 0 => place >= 0
    - kind: equivalent
      why: Equal numbers change places, which leaves the same sorted list.
      mutants:
        - sorted[place - 1] < value => sorted[place - 1] <= value
raft/quorum electionOutcome:
  code: eafb47fdab
  judgements:
    - kind: equivalent
      why: The majority of no voters is 1, and only voters are counted as having granted.
      mutants:
        - voters > 0 => true
        - voters > 0 => voters >= 0
raft/raft-log RaftLog.constructor:
  code: 94d1456908
  judgements:
    - kind: tolerable
      why: It chooses only the first size of the rings, 4 or 1,024 slots. They grow when they are full.
      mutants:
        - recentMax < INITIAL_CAPACITY => recentMax >= INITIAL_CAPACITY
        - recentMax < INITIAL_CAPACITY => recentMax <= INITIAL_CAPACITY
        - recentMax < INITIAL_CAPACITY => false
        - recentMax < INITIAL_CAPACITY => true
    - kind: equivalent
      why: A log whose base is index 0 gets a run of term 0 at that index. termAt and lastAtMost give term 0 there without it, too.
      mutants:
        - base.index > NO_INDEX => base.index >= NO_INDEX
        - base.index > NO_INDEX => true
raft/raft-log RaftLog.pointAt:
  code: b23cde64e5
  judgements:
    - kind: defensive
      why: The floor is never before the restored base, an installed snapshot or the start of the log, whose terms are all kept. So termAt is not null there, and both branches give the same.
      mutants:
        - index === this.#floor => false
raft/raft-log RaftLog.isRecent:
  code: f687f47c36
  judgements:
    - kind: defensive
      why: "No caller passes an index beyond the log: pointAt gets the entry before a new one, mayAppend has compared nextIndex with the end, and a leader drops acknowledgements of unknown entries."
      mutants:
        - index <= this.#lastIndex => true
raft/raft-log RaftLog.append:
  code: 55d24cd663
  judgements:
    - kind: defensive
      why: Only the assertion in the next line reads it, and the mutant makes that accept more.
      mutants:
        - head.timestamp >= this.timestamp || head.kind === "clock" => true
    - kind: defensive
      why: "There are no runs only while the last term is 0, and every entry has a later term: message-check.ts drops those of term 0, and term 0 has no leader."
      mutants:
        - this.#runs.length === 0 => false
raft/raft-log RaftLog.trim:
  code: 27c170662a
  judgements:
    - kind: equivalent
      why: A trim to the present start passes the assertion, and leaves the start, the first run and the floor as they are.
      mutants:
        - base.index <= this.#startIndex => base.index < this.#startIndex
    - kind: equivalent
      why: If both are equal, the assignment writes the value that is there.
      mutants:
        - base.index > this.#floor => base.index >= this.#floor
raft/raft-log RaftLog.committed:
  code: 51f9b01bab
  judgements:
    - kind: equivalent
      why: If both are equal, the assignment writes the value that is there.
      mutants:
        - floor > this.#floor => floor >= this.#floor
raft/raft-log RaftLog.knownBytesBetween:
  code: 738c0a0dd5
  judgements:
    - kind: equivalent
      why: Each caller passes `after` at most `to`. If `to` is the floor, the next line then measures from the floor to the floor, which is 0.
      mutants:
        - to <= this.#floor => to < this.#floor
    - kind: equivalent
      why: If `after` is the floor, both branches give the floor.
      mutants:
        - after < this.#floor => after <= this.#floor
raft/raft-log RaftLog.#runAt:
  code: f5a5df03bb
  judgements:
    - kind: equivalent
      why: A shortcut for the last run. Where it is not taken, the binary search finds the same run.
      mutants:
        - high >= 0 && this.#runs[high].firstIndex <= index => false
        - high >= 0 => high > 0
        - this.#runs[high].firstIndex <= index => this.#runs[high].firstIndex < index
raft/raft-log RaftLog.#startRuns:
  code: 0013d8af13
  judgements:
    - kind: equivalent
      why: A log that starts at index 0 gets a run of term 0 there. termAt and lastAtMost give term 0 at that index without it, too.
      mutants:
        - index === NO_INDEX => false
    - kind: defensive
      why: Only the assertion in the next line reads it, and the mutant makes that accept more.
      mutants:
        - first === undefined || first.firstIndex > index || first.term === term => true
        - first.firstIndex > index => first.firstIndex >= index
raft/raft Raft.#mayHaveChanged:
  code: 8dcc60aabe
  judgements:
    - kind: equivalent
      why: "The first call of status computes it anyway, because #status is null, and then sets this flag."
      mutants:
        - true => false
raft/raft Raft.#mayHaveOutput:
  code: b63b7f814f
  judgements:
    - kind: equivalent
      why: "Each step sets it. Before the first step there is no output: nothing is written, sent or committed, and the constructor has taken the membership."
      mutants:
        - true => false
raft/raft Raft.#nextDeadline:
  code: 35dd989e4e
  judgements:
    - kind: equivalent
      why: A shortcut. A new leader takes all forwarded reads, and gets none while it leads, so their deadline is NEVER.
      mutants:
        - this.#role.kind === "leader" => false
raft/raft Raft.takeOutput:
  code: 993ba013bc
  judgements:
    - kind: equivalent
      why: A shortcut. The flag is false only if the last call had no output and no step has followed, so another flush at the same time finds nothing either.
      mutants:
        - "!this.#mayHaveOutput => false"
    - kind: equivalent
      why: The membership changes only by an append, a truncation or a snapshot. The same output then has a write, or the sends or the commit that came with the change.
      mutants:
        - membership === null => true
raft/raft Raft.#dispatch:
  code: 82eb9deb75
  judgements:
    - kind: defensive
      why: It is an assertion against a kind of event that the types exclude.
      mutants:
        - "default: unreachable(event); => (removed)"
raft/raft Raft.#receive:
  code: 5c920cfee9
  judgements:
    - kind: defensive
      why: It is an assertion. malformedMessage has dropped any message of an unknown kind before.
      mutants:
        - "default: return unreachable(message); => (removed)"
raft/raft Raft.#raisesTerm:
  code: 267a1cc73e
  judgements:
    - kind: defensive
      why: It is an assertion. malformedMessage has dropped any message of an unknown kind before.
      mutants:
        - "default: return unreachable(message); => (removed)"
raft/requests keepReads:
  code: 52df9be7f6
  judgements:
    - kind: defensive
      why: A server has no forwarded reads while it leads, and a leader keeps at most readsWaitingMax reads, which is also their limit. So all of them fit.
      mutants:
        - 'outbox.readVerdict({ kind: "refused", readId: read.readId, leader: successor }); => (removed)'
raft/server Server.isAheadOf:
  code: f4cc833247
  judgements:
    - kind: equivalent
      why: The condition before it has excluded equal terms.
      mutants:
        - lastTerm < log.lastTerm => lastTerm <= log.lastTerm
raft/server Server.maybeCommit:
  code: ed5fb953f2
  judgements:
    - kind: tolerable
      why: "Only Leader.#maybeCommit reads the result. With the same commit index no proposal is due, so it only calls #configurationCommitted again. That lets a removed leader which found no successor look for one sooner."
      mutants:
        - false => true
    - kind: equivalent
      why: A shortcut. Between a membership and itself nobody is added, removed or replaced, so no report ends.
      mutants:
        - committed !== before => true
raft/stalls Stalls.isStuck:
  code: 9d5e98fa13
  judgements:
    - kind: tolerable
      why: The quiet time lasts one microsecond longer, so a check at that exact moment keeps the doubled timeout until the next check.
      mutants:
        - now >= this.#quietAt => now > this.#quietAt
    - kind: equivalent
      why: MICROS_PER_BYTE is 1.
      mutants:
        - bytes * MICROS_PER_BYTE => bytes / MICROS_PER_BYTE
