/* Raft with servers that forget: copied directories, lost ends of logs and wiped disks, together
   with a change of members. scripts/model.mjs runs it with Spin, and has the bounds.

   It checks that a term has one leader, and that every leader has all committed entries.

   Messages are in flight for any time, without a queue:
   - An append of any term can arrive at any later time, with any prefix of its leader's log.
   - A vote request can arrive for as long as its sender is a candidate.
   - A vote, an acknowledgement or an answer is kept for its receiver, which can count it at any
     later time, also after the sender has forgotten it.
   Timeouts are absent: any server may stand at any time, even if it is no voter. The entries of
   UNSYNCED servers become durable in a later step, and a crash before it loses them. All other
   writes are durable at once, so for them a plain crash is the same as a long pause.

   Sets of servers are bit masks. Server 0 leads term 1 at the start.
     N           the number of servers
     OLD, NEW    the voters before and after the change
     STALE       the servers that may return from an older copy
     MOVED       ... from a current copy
     CUT         ... lose the end of their logs
     UNSYNCED    ... crash with entries that are not durable
     CANDIDATES  ... stand for election
     IN_TURN     server 0 stands between the change and the first fault; another one stands last
     FAULTS, ELECTIONS, PROPOSALS   how many there may be in all
   Each NO_... switches one rule off. */

#define TERMS (2 + ELECTIONS + FAULTS)
#define BIT(n) (1 << (n))
#define HAS(set, n) (((set) >> (n)) & 1)
#define COUNT(s) (HAS(s, 0) + HAS(s, 1) + HAS(s, 2) + HAS(s, 3) + HAS(s, 4))
#define MAJORITY(set, of) (2 * COUNT((set) & (of)) > COUNT(of))

/* A log is a number with five bits for each entry: its term, and the membership from there on. */
#define BEFORE 0
#define JOINT 1
#define AFTER 2
#define MEMBERSHIP(l) ((l) & 3)
#define LAST_TERM(l) (((l) >> 2) & 7)
#define LENGTH(l) ((l > 0) + (l >> 5 > 0) + (l >> 10 > 0) + (l >> 15 > 0) + (l >> 20 > 0) + (l >> 25 > 0))
#define END(l) (8 * LAST_TERM(l) + LENGTH(l))
#define BEGINS(l, p) (p == 0 || l == p || l >> 5 == p || l >> 10 == p || l >> 15 == p || l >> 20 == p || l >> 25 == p)
#define VOTERS(l) ((MEMBERSHIP(l) == AFTER -> 0 : OLD) | (MEMBERSHIP(l) == BEFORE -> 0 : NEW))
#define QUORUM(set, l) ((MEMBERSHIP(l) == AFTER || MAJORITY(set, OLD)) && (MEMBERSHIP(l) == BEFORE || MAJORITY(set, NEW)))
#define FIRST_ENTRY 4

/* src/core/raft/leader/membership-change.ts */
#define IS_SIMPLE (COUNT(OLD ^ NEW) == 1 && (NO_JOINT || COUNT(OLD & NEW) % 2 == 1))

#define FOLLOWER 0
#define CANDIDATE 1
#define LEADER 2

#define WHOLE 0
#define LOST_END 1
#define ASKS_TERMS 2
#define ASKS_LOGS 3

/* On each server's disk. */
int entries[N] = FIRST_ENTRY;
byte term[N] = 1;
bool hasVoted[N] = true;
/* While some of `entries` are only in memory: the log that a crash leaves. Otherwise 0. */
int synced[N];
#define DURABLE(s) (synced[s] > 0 -> synced[s] : entries[s])
/* In its memory. A server with a vote floor counts, but is a copy again after a restart. */
byte role[N], votes[N], votesTerm[N], state[N], voteFloor[N];
bool mayChange[N];
/* At leader l, for peer p, at l * N + p: the acknowledged index, and the recovery target. */
byte acked[N * N], target[N * N];
/* At a copy: who has answered, the highest term and the newest log. */
byte answered[N], highest[N];
int newest[N];
/* In flight: the log of each term's leader, the recovery targets, and the terms of pre-votes. */
int led[TERMS], offered[N];
byte lastLed = 1, everTerm[N] = 1;
/* For the checks and bounds: the committed log, and what has happened so far. */
int committed = FIRST_ENTRY;
byte faults, elections, proposals;
/* A run ends when a log would get a seventh entry. */
bool isOver;
hidden int i, j, set, prefix, fits, counted;

inline resign(s) {
  for (i : 0 .. (role[s] == LEADER -> N - 1 : -1)) { acked[s * N + i] = 0; target[s * N + i] = 0 };
  role[s] = FOLLOWER; mayChange[s] = false
}

inline learnTerm(s, t) {
  if
  :: t > term[s] ->
     if :: role[s] == CANDIDATE -> votes[s] = 0; votesTerm[s] = 0 :: else fi;
     resign(s); term[s] = t; hasVoted[s] = false; offered[s] = 0;
     everTerm[s] = (term[s] > everTerm[s] -> term[s] : everTerm[s])
  :: else
  fi
}

inline write(log) {
  synced[me] = (HAS(UNSYNCED, me) && log != entries[me] -> DURABLE(me) : synced[me]);
  entries[me] = log
}

inline maybeEndCopy() {
  counted = (NO_DURABLE_FLOOR -> entries[me] : DURABLE(me));
  voteFloor[me] = (END(counted) >= voteFloor[me] -> 0 : voteFloor[me])
}

/* Commits as early as possible, which is the worst case. */
inline commit(l) {
  prefix = entries[l];
  do
  :: LAST_TERM(prefix) != term[l] -> break
  :: else ->
     set = (synced[l] == 0 || BEGINS(synced[l], prefix) -> BIT(l) : 0);
     for (i : 0 .. N - 1) { set = set | ((acked[l * N + i] >= LENGTH(prefix)) << i) };
     if
     :: QUORUM(set, entries[l]) ->
        assert(BEGINS(prefix, committed) || BEGINS(committed, prefix));
        for (i : term[l] + 1 .. TERMS - 1) { assert(led[i] == 0 || BEGINS(led[i], prefix)) };
        committed = (prefix > committed -> prefix : committed);
        mayChange[l] = (OLD != NEW && MEMBERSHIP(prefix) == MEMBERSHIP(entries[l]) && MEMBERSHIP(prefix) != AFTER);
        for (i : 0 .. N - 1) {
          if
          :: target[l * N + i] > 0 && target[l * N + i] <= LENGTH(prefix) && term[i] == term[l] && state[i] != WHOLE ->
             offered[i] = entries[l] >> (5 * (LENGTH(entries[l]) - target[l * N + i]))
          :: else
          fi
        };
        break
     :: else -> prefix = prefix >> 5
     fi
  od
}

inline append(membership) {
  fits = (term[me] < 8); assert(fits);
  if
  :: LENGTH(entries[me]) == 6 -> isOver = true
  :: else ->
     write(((entries[me] << 5) | (term[me] << 2) | membership));
     led[term[me]] = entries[me];
     commit(me)
  fi
}

inline answer(s) {
  answered[me] = answered[me] | BIT(s);
  newest[me] = (END(entries[s]) > END(newest[me]) -> entries[s] : newest[me])
}

inline forgetAnswers() { answered[me] = 0; highest[me] = 0; newest[me] = 0 }

inline restart(how) {
  faults++; resign(me); forgetAnswers(); voteFloor[me] = 0; synced[me] = 0;
  state[me] = (state[me] == LOST_END -> LOST_END : how);
  /* The loss has a new number, so no earlier target is meant for it. */
  if
  :: !NO_NEW_NUMBER -> offered[me] = 0; for (i : 0 .. N - 1) { target[i * N + me] = 0 }
  :: else
  fi
}

/* Chooses any prefix of a log that is not empty. */
inline shorten(l) { do :: l >> 5 > 0 -> l = l >> 5 :: break od; skip }

#define IS_ITS_TURN (elections < ELECTIONS - 1 -> me == 0 && faults == 0 && MEMBERSHIP(entries[0]) == AFTER : me > 0 && faults > 0)
#define MAY_STAND (HAS(CANDIDATES, me) && (!IN_TURN || IS_ITS_TURN))
#define NEWEST (END(newest[me]) > END(entries[me]) -> newest[me] : entries[me])
#define HAS_ALL_ANSWERS ((VOTERS((NO_NEWEST_VOTERS -> entries[me] : NEWEST)) & ~answered[me] & ~BIT(me)) == 0)

proctype server(byte me) provided (!isOver) {
  byte n;
  int chosen;
  do
  /* ---- Raft ---- */

  /* Stands for election, perhaps after it has heard of a later term. The set n has granted its
     pre-vote, and has entered its term for that (raft.ts), even if it has forgotten that since. */
  :: atomic {
       MAY_STAND && elections < ELECTIONS && state[me] == WHOLE && END(entries[me]) >= voteFloor[me] ->
       d_step { for (i : 0 .. N - 1) { chosen = (term[i] > chosen -> term[i] : chosen) }; skip };
       do :: chosen > term[me] -> chosen-- :: break od;
       if :: chosen > 1 && !NO_PRE_VOTE_TERM -> select(n : 0 .. BIT(N) - 1) :: else -> n = BIT(N) - 1 fi; skip;
       d_step {
         if
         :: QUORUM(n, entries[me]) ->
            for (j : 0 .. N - 1) { if :: HAS(n, j) && everTerm[j] < chosen && !NO_PRE_VOTE_TERM -> learnTerm(j, chosen) :: else fi };
            elections++; chosen++; learnTerm(me, chosen);
            votes[me] = BIT(me) | (votesTerm[me] == chosen -> votes[me] : 0);
            votesTerm[me] = chosen; role[me] = CANDIDATE; hasVoted[me] = true
         :: else
         fi;
         n = 0; chosen = 0
       }
     }
  /* Server n gets its vote request. */
  :: atomic {
       role[me] == CANDIDATE -> select(n : 0 .. N - 1);
       d_step {
         if
         :: HAS(VOTERS(entries[me]), n) ->
            learnTerm(n, term[me]);
            if
            :: term[n] == term[me] && !hasVoted[n] && state[n] == WHOLE &&
               END(entries[me]) >= END(entries[n]) && END(entries[me]) >= voteFloor[n] ->
               hasVoted[n] = true; votes[me] = votes[me] | BIT(n)
            :: else
            fi
         :: else
         fi;
         n = 0
       }
     }
  :: d_step {
       role[me] == CANDIDATE && QUORUM(votes[me], entries[me]) ->
       assert(led[term[me]] == 0);
       assert(LAST_TERM(committed) > term[me] || BEGINS(entries[me], committed));
       lastLed = (term[me] > lastLed -> term[me] : lastLed);
       role[me] = LEADER; votes[me] = 0; votesTerm[me] = 0;
       append(MEMBERSHIP(entries[me])); skip
     }
  :: d_step { role[me] == LEADER && proposals < PROPOSALS -> proposals++; append(MEMBERSHIP(entries[me])); skip }
  :: d_step {
       mayChange[me] -> mayChange[me] = false;
       append((MEMBERSHIP(entries[me]) == JOINT || IS_SIMPLE -> AFTER : JOINT)); skip
     }
  /* Gets an append of term n, and acknowledges it if it is durable. The append can come again. */
  :: atomic {
       n = term[me]; do :: n < lastLed -> n++ :: break od;
       chosen = led[n]; shorten(chosen);
       d_step {
         if
         :: chosen > 0 && (role[me] != LEADER || n > term[me]) ->
            learnTerm(me, n); role[me] = FOLLOWER;
            if :: BEGINS(entries[me], chosen) :: else -> write(chosen) fi;
            maybeEndCopy();
            for (j : 0 .. N - 1) {
              if
              :: role[j] == LEADER && term[j] == n && (state[me] == WHOLE || NO_EXCLUSION) &&
                 (synced[me] == 0 || BEGINS(synced[me], chosen)) &&
                 LAST_TERM(chosen) == n && LENGTH(chosen) > acked[j * N + me] ->
                 acked[j * N + me] = LENGTH(chosen); commit(j)
              :: else
              fi
            }
         :: else
         fi;
         n = 0; chosen = 0
       }
     }
  :: d_step {
       synced[me] > 0 -> synced[me] = 0; maybeEndCopy();
       if :: role[me] == LEADER -> commit(me) :: else fi; skip
     }

  /* ---- faults ---- */

  :: d_step {
       synced[me] > 0 && faults < FAULTS ->
       entries[me] = synced[me];
       j = (state[me] == WHOLE && voteFloor[me] == 0 -> WHOLE : ASKS_TERMS); restart(j); skip
     }

  /* A copy has any log that is not ahead of the present one, any earlier term, and no vote. */
  :: atomic {
       HAS(STALE, me) && faults < FAULTS ->
       select(n : 1 .. lastLed); chosen = led[n]; shorten(chosen);
       if
       :: chosen > 0 && END(chosen) <= END(entries[me]) ->
          do :: term[me] > LAST_TERM(chosen) -> term[me]-- :: break od; skip;
          d_step { entries[me] = chosen; hasVoted[me] = false; restart((NO_DETECTION -> WHOLE : ASKS_TERMS)); skip }
       :: else
       fi;
       n = 0; chosen = 0
     }
  :: d_step { HAS(MOVED, me) && faults < FAULTS && state[me] == WHOLE -> restart(ASKS_TERMS); skip }
  :: atomic { HAS(CUT, me) && faults < FAULTS -> shorten(entries[me]); d_step { restart(LOST_END); skip } }

  /* ---- recovery with a leader (src/core/raft/lost-entries.ts) ---- */

  :: atomic {
       role[me] == LEADER && faults > 0 -> select(n : 0 .. N - 1);
       d_step {
         if
         :: state[n] != WHOLE && term[n] == term[me] && target[me * N + n] == 0 ->
            acked[me * N + n] = 0;
            target[me * N + n] = LENGTH(entries[me]) + !NO_NOOP;
            if :: NO_NOOP -> commit(me) :: else -> append(MEMBERSHIP(entries[me])) fi
         :: else
         fi;
         n = 0
       }
     }
  :: d_step {
       state[me] != WHOLE && offered[me] > 0 && BEGINS(DURABLE(me), offered[me]) ->
       state[me] = WHOLE; forgetAnswers(); offered[me] = (NO_NEW_NUMBER -> offered[me] : 0)
     }

  /* ---- recovery of a copy without a leader (src/core/raft/copied-disk.ts) ---- */

  /* The set n names its terms. That changes nothing there, and an early answer is the worst case. So
     they answer in one step, and the answers arrive later. */
  :: atomic {
       state[me] == ASKS_TERMS && highest[me] == 0 ->
       if :: n = OLD | NEW :: OLD != NEW -> n = OLD :: OLD != NEW -> n = NEW fi; skip;
       d_step {
         j = 1;
         for (i : 0 .. N - 1) { if :: HAS(n, i) -> answer(i); j = (term[i] > j -> term[i] : j) :: else fi };
         j = (HAS_ALL_ANSWERS -> j : 0); forgetAnswers(); highest[me] = j; n = 0
       }
     }
  :: d_step {
       state[me] == ASKS_TERMS && highest[me] > 0 ->
       j = (highest[me] > term[me] -> highest[me] : term[me]) + !NO_NEXT_TERM;
       learnTerm(me, j); hasVoted[me] = !NO_SPENT_VOTE;
       highest[me] = term[me]; state[me] = ASKS_LOGS
     }
  /* Server n enters that term, and names the end of its log. */
  :: atomic {
       state[me] == ASKS_LOGS && !HAS_ALL_ANSWERS -> select(n : 0 .. N - 1);
       d_step {
         if
         :: n != me && !HAS(answered[me], n) -> j = (NO_FENCE -> 0 : highest[me]); learnTerm(n, j); answer(n)
         :: else
         fi;
         n = 0
       }
     }
  :: d_step {
       state[me] == ASKS_LOGS && HAS_ALL_ANSWERS ->
       voteFloor[me] = (NO_FLOOR -> 0 : END(NEWEST));
       maybeEndCopy(); forgetAnswers(); state[me] = WHOLE
     }
  od
}

init {
  byte n;
  atomic {
    led[1] = FIRST_ENTRY; role[0] = LEADER; mayChange[0] = (OLD != NEW);
    for (n : 0 .. N - 1) { acked[n] = (n > 0); run server(n) }
  }
}
