# What deploy/helm/monitoring/alerts.yaml says of clusters in trouble, for `promtool test rules`.
# alerts.test.ts runs it, with the path of the rules in front.
evaluation_interval: 15s

tests:
  - name: a lasting fault is reported once, and a passing one is not
    interval: 1m
    input_series:
      - series: cairn_finding{job="cairn", instance="n1", finding="rules-differ", level="fault"}
        values: 1x5 0x5 1x30
      - series: cairn_finding{job="cairn", instance="n2", finding="rules-differ", level="fault"}
        values: 1x5 0x5 1x30
    alert_rule_test:
      - eval_time: 20m
        alertname: CairnDoctorFault
      - eval_time: 30m
        alertname: CairnDoctorFault
        exp_alerts:
          - exp_labels: { severity: warning, finding: rules-differ }
            exp_annotations:
              summary: "The cluster has the fault rules-differ"
              what_to_do: "Run cairn doctor, which names the members and the remedy."

  - name: a member that keeps restarting is reported, also while it is down
    interval: 15s
    input_series:
      - series: cairn_node_condition{job="cairn", instance="n1", condition="restarting"}
        values: 0x8 1 1 stale
    alert_rule_test:
      - eval_time: 1m
        alertname: CairnRestarting
      - eval_time: 4m
        alertname: CairnRestarting
        exp_alerts:
          - exp_labels: { severity: critical, job: cairn, instance: n1, condition: restarting }
            exp_annotations:
              summary: "n1 has crashed or was killed three times within an hour"
              what_to_do: "Read the end of its previous log, and check whether it ran out of memory."

  - name: the first failure of a disk is told of, though its series did not exist before
    interval: 15s
    input_series:
      - series: cairn_disk_failures_total{job="cairn", instance="n1", operation="read", code="EIO"}
        values: _x8 1x20
    alert_rule_test:
      - eval_time: 1m
        alertname: CairnDiskFailed
      - eval_time: 3m
        alertname: CairnDiskFailed
        exp_alerts:
          - exp_labels: { severity: critical, job: cairn, instance: n1, operation: read, code: EIO }
            exp_annotations:
              summary: "n1: its disk has failed since it was started"
              what_to_do: "After a failed write or sync the node acknowledges nothing. Keep its directory, repair the disk and restart it. Use an empty directory only if the other members have a majority without it."

  - name: the day on which a disk is full is predicted, unless it is far away or never comes
    interval: 1m
    input_series:
      # 4.5 days, 100 days, and a disk that gains room.
      - series: cairn_disk_spare_bytes{job="cairn", instance="n1"}
        values: 6480000-1000x120
      - series: cairn_disk_spare_bytes{job="cairn", instance="n2"}
        values: 144000000-1000x120
      - series: cairn_disk_spare_bytes{job="cairn", instance="n3"}
        values: 1000+1000x120
    alert_rule_test:
      - eval_time: 2h
        alertname: CairnDiskFilling
        exp_alerts:
          - exp_labels: { severity: warning, job: cairn, instance: n1 }
            exp_annotations:
              summary: "n1: at this rate the disk is full on 1970-01-05"
              what_to_do: "Add space, or set a retention for the topics that grow: cairn topics list --sizes."

  - name: leadership that goes round is told of, though each member led only twice
    interval: 1m
    input_series:
      - series: cairn_raft_term{job="cairn", instance="n1"}
        values: 7x20 9x4 12x10
      - series: cairn_raft_term{job="cairn", instance="n2"}
        values: 7x21 9x4 12x9
    alert_rule_test:
      - eval_time: 20m
        alertname: CairnLeaderChanges
      - eval_time: 32m
        alertname: CairnLeaderChanges
        exp_alerts:
          - exp_labels: { severity: warning }
            exp_annotations:
              summary: "Leadership changed more than three times in a quarter of an hour"
              what_to_do: "Look at disk times (cairn_disk_operation_seconds) and the network before raising election-timeout-ms."

  - name: a cluster of which nobody is left has no leader either
    interval: 15s
    input_series:
      - series: up{job="cairn", instance="n1"}
        values: 1x4 0x40
      - series: cairn_node_knows_leader{job="cairn", instance="n1"}
        values: 1x4 stale
    alert_rule_test:
      - eval_time: 1m
        alertname: CairnNoLeader
      - eval_time: 5m
        alertname: CairnNoLeader
        exp_alerts:
          - exp_labels: { severity: critical }
            exp_annotations:
              summary: "No member knows who leads: nothing can be appended"
              what_to_do: "Count the voters that run and reach each other (cairn members): a majority is needed."

  - name: backups that stopped are missed, whichever member took them
    interval: 1m
    input_series:
      - series: cairn_backup_begin_seconds{job="cairn", instance="n1", to="s3://backups/a"}
        values: -400000x130
      - series: cairn_backup_begin_seconds{job="cairn", instance="n2", to="s3://backups/a"}
        values: -171000x130
    alert_rule_test:
      - eval_time: 80m
        alertname: CairnBackupOld
      - eval_time: 2h
        alertname: CairnBackupOld
        exp_alerts:
          - exp_labels: { severity: warning, to: s3://backups/a }
            exp_annotations:
              summary: "s3://backups/a has no backup from the last two days"
              what_to_do: "The members' logs say why: look for backup-failed. With a longer backup-every, raise the limit."

  - name: a store that stays away is reported, also over a change of the leader
    interval: 1m
    input_series:
      - series: cairn_offload_held{job="cairn", instance="n1"}
        values: 1x5 0x20
      - series: cairn_offload_held{job="cairn", instance="n2"}
        values: 0x5 1x20
    alert_rule_test:
      - eval_time: 8m
        alertname: CairnOffloadHeld
      - eval_time: 12m
        alertname: CairnOffloadHeld
        exp_alerts:
          - exp_labels: { severity: warning }
            exp_annotations:
              summary: "Uploads, deletions or reads in the object store do not proceed"
              what_to_do: "cairn status says why. Records that are due wait on the disks meanwhile."

  - name: a consumer group that falls behind is reported, one with a steady backlog is not
    interval: 1m
    input_series:
      - series: cairn_group_behind_records{job="cairn", instance="n1", group="billing", topic="orders"}
        values: 1000+100x90
      - series: cairn_group_behind_records{job="cairn", instance="n1", group="reports", topic="orders"}
        values: 5000x90
    alert_rule_test:
      - eval_time: 20m
        alertname: CairnGroupBehind
      - eval_time: 80m
        alertname: CairnGroupBehind
        exp_alerts:
          - exp_labels: { severity: warning, group: billing, topic: orders }
            exp_annotations:
              summary: "The consumer group billing falls behind in orders"
              what_to_do: "cairn groups describe shows its members: start more of them, up to one for each partition, or find out why they are slow."

  - name: a stuck group is reported after 15 minutes, with its reason
    interval: 1m
    input_series:
      - { series: 'cairn_group_stuck_seconds{job="cairn", group="stuck", topic="orders", reason="outage"}', values: 0+60x40 }
      - { series: 'cairn_group_stuck_seconds{job="cairn", group="slow", topic="orders", reason="unknown"}', values: 90x40 }
    alert_rule_test:
      - eval_time: 10m
        alertname: CairnGroupStuck
      - eval_time: 20m
        alertname: CairnGroupStuck
        exp_alerts:
          - exp_labels: { severity: warning, group: stuck, topic: orders, reason: outage }
            exp_annotations:
              summary: "The group stuck has made no progress in orders for 15 minutes: outage"
              what_to_do: "cairn groups describe shows the worker's last error, or the transaction that holds it back."

  - name: retries are reported if they stay overdue, also across a change of the leader
    interval: 1m
    input_series:
      - { series: 'cairn_group_overdue_retries{job="cairn", instance="n1", topic="g.retry-1m.stranded"}', values: 2x9 stale }
      - { series: 'cairn_group_overdue_retries{job="cairn", instance="n2", topic="g.retry-1m.stranded"}', values: _x10 2x10 }
      - { series: 'cairn_group_overdue_retries{job="cairn", instance="n2", topic="g.retry-1m.busy"}', values: 9x8 0 9x11 }
    alert_rule_test:
      - eval_time: 18m
        alertname: CairnRetriesOverdue
        exp_alerts:
          - exp_labels: { severity: warning, topic: g.retry-1m.stranded }
            exp_annotations:
              summary: "Retries in g.retry-1m.stranded are overdue"
              what_to_do: "Run a worker of its group with retryDelaysMs, or find out why that is slow. Delete the topic if nobody needs the retries."

  - name: a dead letter is reported until it is replayed
    interval: 1m
    input_series:
      - series: cairn_dead_letters_waiting{job="cairn", instance="n1", topic="dead"}
        values: 1x10 0x10
    alert_rule_test:
      - eval_time: 8m
        alertname: CairnDeadLetters
        exp_alerts:
          - exp_labels: { severity: warning, topic: dead }
            exp_annotations:
              summary: "Dead letters wait in dead"
              what_to_do: "Read their errors in cairn console. Fix the cause and run cairn topics replay, or give one up with cairn topics discard."
      - eval_time: 15m
        alertname: CairnDeadLetters

  - name: clusters are judged apart, also when pods have no address
    interval: 1m
    input_series:
      # a is healthy, b lacks a pod, c has no leader, and all pods of d vanish.
      - { series: 'up{job="cairn", cairn_cluster="a"}', values: 1x20 }
      - { series: 'up{job="cairn", cairn_cluster="b"}', values: 1x20 }
      - { series: 'up{job="cairn", cairn_cluster="c"}', values: 1x20 }
      - { series: 'up{job="cairn", cairn_cluster="d"}', values: 1 1 stale }
      - { series: 'cairn_node_knows_leader{job="cairn", cairn_cluster="a"}', values: 1x20 }
      - { series: 'cairn_node_knows_leader{job="cairn", cairn_cluster="b"}', values: 1x20 }
      - { series: 'cairn_node_knows_leader{job="cairn", cairn_cluster="c"}', values: 0+0x20 }
      - { series: 'cairn_node_knows_leader{job="cairn", cairn_cluster="d"}', values: 1 1 stale }
      - { series: 'cairn_raft_role{job="cairn", cairn_cluster="a", role="leader"}', values: 1x20 }
      - { series: 'cairn_raft_role{job="cairn", cairn_cluster="b", role="leader"}', values: 1x20 }
      - { series: 'cairn_members{job="cairn", cairn_cluster="a"}', values: 1x20 }
      - { series: 'cairn_members{job="cairn", cairn_cluster="b"}', values: 2x20 }
    promql_expr_test:
      - expr: count by (alertname, cairn_cluster) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples:
          - { labels: '{alertname="CairnNodeMissing", cairn_cluster="b"}', value: 1 }
          - { labels: '{alertname="CairnNoLeader", cairn_cluster="c"}', value: 1 }
          - { labels: '{alertname="CairnNoLeader", cairn_cluster="d"}', value: 1 }

  - name: a limit counts what is in use, and Kafka's refusals count too
    interval: 1m
    input_series:
      - { series: 'cairn_limit_in_use{job="cairn", limit="groups"}', values: 85x90 }
      - { series: 'cairn_limit_in_use{job="cairn", limit="cursors"}', values: 100x90 }
      - { series: 'cairn_limit_in_use{job="cairn", limit="transactional-ids"}', values: 10x90 }
      - { series: 'cairn_limit_size{job="cairn", limit="transactional-ids"}', values: 100x90 }
      - { series: 'cairn_limit_max{job="cairn", limit="groups"}', values: 100x90 }
      - { series: 'cairn_limit_max{job="cairn", limit="cursors"}', values: 100x90 }
      - { series: 'cairn_limit_max{job="cairn", limit="transactional-ids"}', values: 100x90 }
      - { series: 'cairn_rpc_handled_total{job="cairn", code="NOT_ENOUGH_REPLICAS"}', values: 0+600x90 }
    promql_expr_test:
      - expr: count by (alertname, limit) (ALERTS{alertstate="firing", alertname!="CairnNoLeader"})
        eval_time: 70m
        exp_samples:
          - { labels: '{alertname="CairnLimitNear", limit="groups"}', value: 1 }
          - { labels: '{alertname="CairnLimitNear", limit="cursors"}', value: 1 }
          - { labels: '{alertname="CairnLimitReached", limit="cursors"}', value: 1 }
          - { labels: '{alertname="CairnIdsForgottenEarly"}', value: 1 }
          - { labels: '{alertname="CairnRefusals"}', value: 1 }

  - name: an older cluster is reported at once, and so is a disk that wavers around the mark
    interval: 15s
    input_series:
      - { series: 'cairn_finding{job="cairn", instance="n1", finding="clusters-differ", level="fault"}', values: 0x22 1x5 }
      - { series: 'cairn_finding{job="cairn", instance="n2", finding="clusters-differ", level="fault"}', values: 0x27 }
      - { series: 'cairn_log_room{job="cairn", instance="n3", room="scarce"}', values: 1 0x4 1 0x4 1 0x4 1 0x4 1 0x4 }
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing", alertname!="CairnNoLeader"})
        eval_time: 6m
        exp_samples:
          - { labels: '{alertname="CairnOldClusterRuns", instance="n1"}', value: 1 }
          - { labels: '{alertname="CairnDiskNearlyFull", instance="n3"}', value: 1 }
