# Alert rules for Prometheus. They expect the job `cairn`, and with several clusters a target label
# `cairn_cluster` that tells them apart. Adjust times and thresholds to your cluster.
#
# Only the leader reports some facts of the cluster. Their rules drop the label `instance`, and look two
# minutes back, so that neither a new leader nor a scrape during the election ends an alert.
groups:
  - name: cairn
    rules:
      - alert: CairnNodeDown
        expr: up{job="cairn"} == 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} does not answer"
          what_to_do: "One member of three may be down. Look at its log; start it again with the same data directory."
      - alert: CairnNodeMissing
        # A pod without an address is no target, so it has no `up`.
        expr: max by (cairn_cluster) (cairn_members{job="cairn"}) > count by (cairn_cluster) (up{job="cairn"})
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Prometheus finds fewer nodes than the cluster should have"
          what_to_do: "Look for a pod that is Pending, or a member that is not among the targets."
      - alert: CairnNoLeader
        # A cluster whose targets have all vanished is remembered for an hour.
        expr: >-
          count by (cairn_cluster) (max_over_time(up{job="cairn"}[1h]) or absent_over_time(up{job="cairn"}[1h]))
          unless max by (cairn_cluster) (cairn_node_knows_leader{job="cairn"}) == 1
        for: 15s
        labels: { severity: critical }
        annotations:
          summary: "No member knows who leads: nothing can be appended"
          what_to_do: "Count the voters that run and reach each other (cairn members): a majority is needed."
      - alert: CairnTwoLeaders
        expr: sum by (cairn_cluster) (cairn_raft_role{job="cairn", role="leader"}) > 1
        for: 30s
        labels: { severity: warning }
        annotations:
          summary: "Two members report that they lead"
          what_to_do: "Run cairn doctor. In one cluster, the older leader cannot commit: look for a broken network. After a recovery, old machines may have returned."
      - alert: CairnOldClusterRuns
        # Only the members of the newer cluster have this finding.
        expr: cairn_finding{job="cairn", finding="clusters-differ"} == 1
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} is in a restored or recovered cluster, and members of the older one still run"
          what_to_do: "They may acknowledge records that the newer cluster never gets. cairn doctor names them: stop and disable their agents (docs/operate/runbooks.md)."
      - alert: CairnLeaderChanges
        # By the term, which outlives a restart; the counters of events do not.
        expr: max by (cairn_cluster) (max_over_time(cairn_raft_term{job="cairn"}[15m]) - min_over_time(cairn_raft_term{job="cairn"}[15m])) > 3
        labels: { severity: warning }
        annotations:
          summary: "Leadership changed more than three times in a quarter of an hour"
          what_to_do: "Look at disk times (cairn_disk_operation_seconds) and the network before raising election-timeout-ms."
      - alert: CairnFollowerBehind
        expr: max by (cairn_cluster, peer) (last_over_time(cairn_raft_peer_lag_entries{job="cairn"}[2m])) > 10000
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.peer }} lacks more than 10,000 entries"
          what_to_do: "While it is behind, another failure may cost the majority: look at its disk and its link."
      - alert: CairnDiskFailed
        # No increase(): a first failure makes its series, which then has grown by nothing.
        expr: cairn_disk_failures_total{job="cairn", code="EIO"} > 0 or cairn_node_state{job="cairn", state="poisoned"} == 1
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }}: its disk has failed since it was started"
          what_to_do: "After a failed write or sync the node acknowledges nothing. Keep its directory, repair the disk and restart it. Use an empty directory only if the other members have a majority without it."
      - alert: CairnMemberUnfit
        # The other conditions have alerts of their own.
        expr: cairn_node_condition{job="cairn", condition=~"withholds-records|snapshot-unreadable|log-incomplete"} == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has the condition {{ $labels.condition }}"
          what_to_do: "Keep the other members up. `cairn status` explains the condition."
      - alert: CairnMemberStuck
        expr: cairn_node_condition{job="cairn", condition=~"disk-hung|commit-stalled"} == 1
        for: 15s
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} runs but makes no progress: {{ $labels.condition }}"
          what_to_do: "Check its volume, and whether large packets pass between the members (MTU)."
      - alert: CairnMemoryLow
        expr: cairn_node_condition{job="cairn", condition="memory-low"} == 1
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} uses nearly all its memory"
          what_to_do: "Give it more memory, or lower its limits (docs/operate/configuration.md#memory)."
      - alert: CairnRestarting
        # The range keeps the alert on while the member is down again.
        expr: max_over_time(cairn_node_condition{job="cairn", condition="restarting"}[5m]) == 1
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} has crashed or was killed three times within an hour"
          what_to_do: "Read the end of its previous log, and check whether it ran out of memory."
      - alert: CairnDoctorFault
        # Members may differ for a while, as when a file is being copied to each.
        expr: max by (cairn_cluster, finding) (cairn_finding{job="cairn", level="fault"}) == 1
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "The cluster has the fault {{ $labels.finding }}"
          what_to_do: "Run cairn doctor, which names the members and the remedy."
      - alert: CairnDoctorWarning
        expr: max by (cairn_cluster, finding) (cairn_finding{job="cairn", level="warning"}) == 1
        for: 1d
        labels: { severity: info }
        annotations:
          summary: "The cluster has had the warning {{ $labels.finding }} for a day"
          what_to_do: "Run cairn doctor. Silence this finding if it is intended."
      - alert: CairnMending
        expr: cairn_raft_mending{job="cairn"} == 1
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }}: its disk lost acknowledged entries, and it does not vote until it has them back"
          what_to_do: "Keep the other members up: it gets the entries from them. Then replace the disk."
      - alert: CairnDiskFull
        expr: cairn_log_room{job="cairn", room="full"} == 1
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }}: no room for records on the disk"
          what_to_do: "Add space, or delete a topic, trim one or lower its retention: cairn topics list --sizes."
      - alert: CairnDiskNearlyFull
        # Near the mark, each merge and each new segment changes the state.
        expr: max_over_time(cairn_log_room{job="cairn", room="scarce"}[2m]) == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }}: the disk has little room left for records"
          what_to_do: "Add space, or delete a topic, trim one or lower its retention: cairn topics list --sizes."
      - alert: CairnDiskFilling
        # The value is the time at which nothing is spare. A day's trend evens out retention and merges.
        expr: time() - (cairn_disk_spare_bytes{job="cairn"} > 0) / (deriv(cairn_disk_spare_bytes{job="cairn"}[1d]) < 0) < time() + 14 * 24 * 3600
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }}: at this rate the disk is full on {{ $value | humanizeTimestamp | reReplaceAll " .*" "" }}'
          what_to_do: "Add space, or set a retention for the topics that grow: cairn topics list --sizes."
      - alert: CairnSlowSync
        expr: histogram_quantile(0.99, sum by (cairn_cluster, le, instance) (rate(cairn_disk_operation_seconds_bucket{job="cairn", operation="sync"}[5m]))) > 0.25
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }}: one sync in a hundred takes over a quarter of a second"
          what_to_do: "Every acknowledgement waits for a sync: look for other programs that use that disk."
      - alert: CairnRefusals
        # The first code is gRPC's. Kafka's clients get the others.
        expr: >-
          sum by (cairn_cluster) (rate(cairn_rpc_handled_total{job="cairn",
          code=~"RESOURCE_EXHAUSTED|NOT_ENOUGH_REPLICAS|COORDINATOR_NOT_AVAILABLE|POLICY_VIOLATION|GROUP_MAX_SIZE_REACHED|INVALID_COMMIT_OFFSET_SIZE"}[5m])) > 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The cluster refuses calls because it is busy, or a limit is reached"
          what_to_do: "Run cairn status. Batch appends, spread reads over the followers, or raise the limits (docs/reference/settings.md#limits)."
      - alert: CairnLimitNear
        expr: max by (cairn_cluster, limit) (cairn_limit_in_use{job="cairn"} / cairn_limit_max{job="cairn"}) >= 0.8
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The limit {{ $labels.limit }} is more than four fifths used"
          what_to_do: "The event limit-near in the leader's log names the largest users and the remedy."
      - alert: CairnLimitReached
        expr: max by (cairn_cluster, limit) (cairn_limit_in_use{job="cairn"} / cairn_limit_max{job="cairn"}) >= 0.99
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "The limit {{ $labels.limit }} is reached, and newcomers are refused"
          what_to_do: "The event limit-near in the leader's log names the largest users and the remedy."
      - alert: CairnIdsForgottenEarly
        # A producer survives being forgotten. The holder of a transactional id may not.
        expr: max by (cairn_cluster) (cairn_limit_size{job="cairn", limit="transactional-ids"} / cairn_limit_max{job="cairn"}) >= 0.8
        for: 1h
        labels: { severity: info }
        annotations:
          summary: "The table of transactional ids fills, and then forgets idle ones before they expire"
          what_to_do: "Let programs reuse their ids (Flink: POOLING), or raise the setting transactional-ids-max."
      - alert: CairnDenied
        expr: increase(cairn_notices_total{job="cairn", what="denied"}[5m]) > 10
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has denied more than ten calls in five minutes"
          what_to_do: "The audit lines in its log name the subjects: a missing rule, or an attack."
      - alert: CairnLoginsRefused
        expr: increase(cairn_notices_total{job="cairn", what="login-refused"}[5m]) > 10
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has refused more than ten logins in five minutes"
          what_to_do: "The events login-refused and kafka-connection-closed name the addresses: an old password, or an attack."
      - alert: CairnLogLinesDropped
        expr: increase(cairn_notices_dropped_total{job="cairn"}[15m]) > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has lost log lines because nobody read them in time"
          what_to_do: "Look at what its standard output goes to: a log collector that stopped, a full disk."
      - alert: CairnCertificateEnds
        expr: cairn_certificate_end_seconds{job="cairn"} - time() < 14 * 24 * 3600
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }}: the certificate for {{ $labels.to }} ends within two weeks"
          what_to_do: "Run cairn init --renew, or without init cairn certs node NAME --renew. Copy the result to the node, which reloads it."
      - alert: CairnBackupOld
        expr: time() - max by (cairn_cluster, to) (cairn_backup_begin_seconds{job="cairn"}) > 2 * 24 * 3600
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.to }} has no backup from the last two days"
          what_to_do: "The members' logs say why: look for backup-failed. With a longer backup-every, raise the limit."
      - alert: CairnOffloadHeld
        expr: max by (cairn_cluster) (max_over_time(cairn_offload_held{job="cairn"}[2m])) == 1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "Uploads, deletions or reads in the object store do not proceed"
          what_to_do: "cairn status says why. Records that are due wait on the disks meanwhile."
      - alert: CairnOffloadStoreWrong
        expr: cairn_offload_store_wrong{job="cairn"} == 1
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} lacks the store, the objects or a key of offloaded records"
          what_to_do: "cairn status says which. Compare its offload-to and offload-key-file with those of the other members."
      - alert: CairnOffloadRefusing
        expr: max by (cairn_cluster) (max_over_time(cairn_offload_refusing{job="cairn"}[2m])) == 1
        for: 3m
        labels: { severity: critical }
        annotations:
          summary: "Topics that offload refuse appends, because too much waits for the object store"
          what_to_do: "Repair the store (cairn status says what fails), or raise the setting offload-backlog-bytes."
      - alert: CairnObjectUnreadable
        expr: increase(cairn_notices_total{job="cairn", what="object-unreadable"}[10m]) > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} cannot read offloaded records"
          what_to_do: "The event object-unreadable in its log names the object and the reason."
      - alert: CairnGroupBehind
        expr: >-
          min_over_time(max by (cairn_cluster, group, topic) (last_over_time(cairn_group_behind_records{job="cairn"}[2m]))[30m:1m]) > 1000
          and deriv(max by (cairn_cluster, group, topic) (last_over_time(cairn_group_behind_records{job="cairn"}[2m]))[30m:1m]) > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "The consumer group {{ $labels.group }} falls behind in {{ $labels.topic }}"
          what_to_do: "cairn groups describe shows its members: start more of them, up to one for each partition, or find out why they are slow."
      - alert: CairnGroupStuck
        expr: max by (cairn_cluster, group, topic, reason) (last_over_time(cairn_group_stuck_seconds{job="cairn"}[2m])) > 900
        labels: { severity: warning }
        annotations:
          summary: "The group {{ $labels.group }} has made no progress in {{ $labels.topic }} for 15 minutes: {{ $labels.reason }}"
          what_to_do: "cairn groups describe shows the worker's last error, or the transaction that holds it back."
      - alert: CairnRetriesOverdue
        expr: max by (cairn_cluster, topic) (last_over_time(cairn_group_overdue_retries{job="cairn"}[2m])) > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "Retries in {{ $labels.topic }} are overdue"
          what_to_do: "Run a worker of its group with retryDelaysMs, or find out why that is slow. Delete the topic if nobody needs the retries."
      - alert: CairnDeadLetters
        expr: max by (cairn_cluster, topic) (last_over_time(cairn_dead_letters_waiting{job="cairn"}[2m])) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Dead letters wait in {{ $labels.topic }}"
          what_to_do: "Read their errors in cairn console. Fix the cause and run cairn topics replay, or give one up with cairn topics discard."
      - alert: CairnTransactionOpen
        expr: max by (cairn_cluster) (max_over_time(cairn_transaction_oldest_seconds{job="cairn"}[2m])) > 180
        labels: { severity: warning }
        annotations:
          summary: "A transaction has held back readers for more than three minutes"
          what_to_do: "cairn transactions shows it. If its client is gone, cairn transactions abort ID discards its records."
      - alert: CairnGroupsOmitted
        expr: max by (cairn_cluster) (max_over_time(cairn_groups_omitted{job="cairn"}[2m])) > 0
        for: 1h
        labels: { severity: info }
        annotations:
          summary: "Some consumer groups have no metrics, because there are too many"
          what_to_do: "Watch them with cairn groups list, or delete unused groups with their offsets."
