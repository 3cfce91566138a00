# Alert rules for Prometheus. Add this file to `rule_files`.
#
# Scrape /metrics of every node at least every 30 s, in a job with the name "outrigger".
# Do not give the targets a label `name`. A label `cluster` on the targets replaces the cluster's id.
# critical: writes fail. warning: act before they do. "See" means docs/operate/repairs.md.
groups:
  - name: outrigger
    rules:
      # One series for each target, with the labels `cluster` and `name`. A node that is down has no
      # metrics, so it keeps its last labels. A node that has never answered is named by its address.
      - record: outrigger:node
        expr: |
          topk by (job, instance) (1, group by (job, instance, cluster, name) (label_replace(
            outrigger_node_info
              or on (job, instance) (outrigger:node and on (job, instance) up)
              or on (job, instance) label_replace(up{job="outrigger"}, "name", "$1", "instance", "(.*)"),
            "cluster", "unknown", "cluster", "")))

      - alert: OutriggerClusterDown
        expr: max by (cluster) (up * on (job, instance) group_left (cluster) outrigger:node{cluster!="unknown"}) == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "No node of cluster {{ $labels.cluster }} answers"
          description: Start the nodes. If they run, check the network and the token of Prometheus.

      - alert: OutriggerNoLeader
        expr: (outrigger_leader_known == 0) * on (job, instance) group_left (cluster, name) outrigger:node
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.name }} of cluster {{ $labels.cluster }} knows no leader"
          description: Run `outrigger status --all`. Start the stopped nodes, and check the network between the nodes.

      - alert: OutriggerNoMajority
        expr: |
          (outrigger_voters_working / outrigger_voters <= 0.5)
            * on (job, instance) group_left (cluster, name) outrigger:node
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.name }} of cluster {{ $labels.cluster }} reaches no majority of the voters"
          description: Repair the voters that `outrigger status --all` names. If you cannot, see "Most nodes are lost".

      - alert: OutriggerNotReady
        expr: (outrigger_ready == 0) * on (job, instance) group_left (cluster, name) outrigger:node
        for: 3m
        labels: {severity: critical}
        annotations:
          summary: "Writes through {{ $labels.name }} of cluster {{ $labels.cluster }} fail"
          description: Run `outrigger health` on the node. It prints the reason.

      - alert: OutriggerNoRoom
        expr: (outrigger_no_room == 1) * on (job, instance) group_left (cluster, name) outrigger:node
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.name }} of cluster {{ $labels.cluster }} refuses writes: the quota or a disk is full"
          description: Delete data, raise the quota, or free disk space.

      - alert: OutriggerNodeDown
        expr: (up == 0) * on (job, instance) group_left (cluster, name) outrigger:node
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.name }} of cluster {{ $labels.cluster }} does not answer"
          description: Read the log of the node, and start it. If it has left the cluster, remove the target.

      # Only nodes with a leader count: a node that is cut off misses all others.
      - alert: OutriggerVoterMissing
        expr: |
          max by (cluster, name) (
            (outrigger_voter_missing and on (job, instance) outrigger_leader_known == 1)
              * on (job, instance) group_left (cluster) outrigger:node)
        for: 3m
        labels: {severity: warning}
        annotations:
          summary: "The voter {{ $labels.name }} of cluster {{ $labels.cluster }} stores no new entries"
          description: The cluster tolerates fewer failures. Check the process, disk and network of the node, or replace it.

      # Measured in time: a harmless number of entries depends on the load.
      - alert: OutriggerNodeLags
        expr: |
          outrigger_applied_index * on (job, instance) group_left (cluster, name) outrigger:node
            < on (cluster) group_left ()
          max by (cluster) (outrigger_commit_index offset 1m * on (job, instance) group_left (cluster) outrigger:node)
        for: 3m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.name }} of cluster {{ $labels.cluster }} is more than a minute behind"
          description: Check the CPU, disk and network of the node. A new node needs time; watch APPLIED in `outrigger status --all`.

      # A program that fails again and again is attached in between. One that hangs stays attached.
      - alert: OutriggerProgramFails
        expr: |
          (avg_over_time(outrigger_machine_attached[2m]) < 0.5
            or (changes(outrigger_applied_index[1m]) == 0 and outrigger_applied_index < outrigger_commit_index offset 1m)
            or increase(outrigger_machine_failures_total[10m]) > 4)
            * on (job, instance) group_left (cluster, name) outrigger:node
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "The state machine on {{ $labels.name }} of cluster {{ $labels.cluster }} fails or hangs"
          description: Read the log of `state-machine`. If all nodes fail, see "Skip a command that breaks the program".

      # Each deployment passes through this state. A node that restarts meanwhile does not end it.
      - alert: OutriggerDeploymentIncomplete
        expr: |
          max by (cluster, name) (
            max_over_time(outrigger_program_waits_for[2m]) * on (job, instance) group_left (cluster) outrigger:node)
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Cluster {{ $labels.cluster }} still runs its old program, because {{ $labels.name }} lacks the new version"
          description: Install the same files on all voters, and run `outrigger upgrade` there. `outrigger status --all` shows who has which.

      - alert: OutriggerProgramRefused
        expr: (outrigger_program_refused == 1) * on (job, instance) group_left (cluster, name) outrigger:node
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.name }} of cluster {{ $labels.cluster }} does not use the files of its program"
          description: Correct the reason that `outrigger status` shows, or put the old files back. See "An upgrade of the program fails".

      # Not `increase`: a restore begins the count anew, and `increase` would add the starts of the restore, and round up.
      - alert: OutriggerNodeRestarts
        expr: |
          (last_over_time(outrigger_starts_total[10m]) - min_over_time(outrigger_starts_total[10m]) > 4)
            * on (job, instance) group_left (cluster, name) outrigger:node
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.name }} of cluster {{ $labels.cluster }} starts again and again"
          description: Read the log of the node, and look for kills by the kernel for lack of memory.

      - alert: OutriggerLeaderChanges
        expr: (increase(outrigger_leader_losses_total[10m]) > 4) * on (job, instance) group_left (cluster, name) outrigger:node
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.name }} of cluster {{ $labels.cluster }} loses its leader again and again"
          description: Run `outrigger explain`. It names the cause of each change.

      - alert: OutriggerCertificateExpires
        expr: |
          (outrigger_certificate_expiry_timestamp_seconds - time() < 14 * 86400)
            * on (job, instance) group_left (cluster, name) outrigger:node
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "The certificate of {{ $labels.name }} of cluster {{ $labels.cluster }} expires within 14 days, or has expired"
          description: Replace the files of the certificate. The node needs no restart.

      # Each node reports the clients that it has seen. One request with an old token is reported for 10 minutes.
      - alert: OutriggerCredentialExpires
        expr: |
          max by (cluster, kind, holder) (
            (outrigger_credential_due == 1) * on (job, instance) group_left (cluster) outrigger:node)
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "The {{ $labels.kind }} {{ $labels.holder }} of cluster {{ $labels.cluster }} expires soon, or no longer works"
          description: Give the client a new token or certificate, or trust a new authority. `outrigger status --all` says when it ends.

      - alert: OutriggerDiskNearlyFull
        expr: |
          (1 - outrigger_disk_free_bytes / outrigger_disk_size_bytes > 0.8)
            * on (job, instance) group_left (cluster, name) outrigger:node
        for: 3m
        labels: {severity: warning}
        annotations:
          summary: "The disk of {{ $labels.name }} of cluster {{ $labels.cluster }} is {{ $value | humanizePercentage }} full"
          description: Free some space, or enlarge the disk. Writes are refused below 256 MiB free. Do not delete files in DIR/raft.

      - alert: OutriggerQuotaNearlyFull
        expr: |
          (outrigger_store_bytes / outrigger_quota_bytes >= 0.8)
            * on (job, instance) group_left (cluster, name) outrigger:node
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.name }} of cluster {{ $labels.cluster }} uses {{ $value | humanizePercentage }} of the quota"
          description: Delete data, or raise the quota.

      # Only ready nodes count: without a majority, there is no time to compare with.
      - alert: OutriggerClockWrong
        expr: |
          max by (cluster, name) (
            (abs(outrigger_clock_offset_seconds) > 1 and on (job, instance) outrigger_ready == 1)
              * on (job, instance) group_left (cluster) outrigger:node)
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The clock of {{ $labels.name }} of cluster {{ $labels.cluster }} is off by {{ $value | humanizeDuration }}"
          description: Check the time service (NTP) of the machine. See "A clock is wrong".

      - alert: OutriggerSnapshotsFail
        expr: |
          (increase(outrigger_snapshots_total{outcome="failed"}[30m]) > 0
            unless on (job, instance) increase(outrigger_snapshots_total{outcome="taken"}[30m]) > 0)
            * on (job, instance) group_left (cluster, name) outrigger:node
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Snapshots fail on {{ $labels.name }} of cluster {{ $labels.cluster }}, so its log grows"
          description: Correct the reason that `outrigger status` shows. Then run `outrigger snapshot NODE`.

      # All nodes repeat what the leader says about effects. One alert is enough.
      - alert: OutriggerEffectsWarning
        expr: |
          (outrigger_effects_warnings > 0 and on (job, instance) outrigger_role{role="leader"} == 1)
            * on (job, instance) group_left (cluster, name) outrigger:node
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The leader {{ $labels.name }} of cluster {{ $labels.cluster }} warns about timers or effects"
          description: Read the warnings in `outrigger status`. `outrigger timers` and `outrigger effects` list the errors.

      - alert: OutriggerEffectsHeld
        expr: |
          (outrigger_effects_held == 1 and on (job, instance) outrigger_role{role="leader"} == 1)
            * on (job, instance) group_left (cluster, name) outrigger:node
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The leader {{ $labels.name }} of cluster {{ $labels.cluster }} holds all effects after --load"
          description: Unless this is a copy for tests, see "After a restore". It ends with `outrigger effects resume`.

      # A pause is meant, so its alert only keeps it from being forgotten.
      - alert: OutriggerEffectsPaused
        expr: |
          (outrigger_effects_paused == 1 and on (job, instance) outrigger_role{role="leader"} == 1)
            * on (job, instance) group_left (cluster, name) outrigger:node
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "All effects of cluster {{ $labels.cluster }} are paused, says its leader {{ $labels.name }}"
          description: Ask the operator whom `outrigger status` names, and see "After a bad deployment". `outrigger resume --effects` ends the pause.

      # From here to OutriggerWorkflowNearLimit, `name` is the name of a function, and one alert stands for all nodes.
      - alert: OutriggerFunctionPaused
        expr: |
          group by (cluster, name) (
            (outrigger_function_paused == 1 and on (job, instance) outrigger_role{role="leader"} == 1)
              * on (job, instance) group_left (cluster) outrigger:node)
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The function {{ $labels.name }} of cluster {{ $labels.cluster }} is paused"
          description: Ask the operator whom `outrigger status` names, and see "After a bad deployment". `outrigger resume NAME` ends the pause.

      # A counter can begin with its first failure, and `increase` does not see that, so a new counter counts, too.
      # An effect may fail and be tried again. OutriggerEffectsWarning fires if it keeps failing.
      - alert: OutriggerFunctionFails
        expr: |
          group by (cluster, kind, name) (
            (increase(outrigger_function_failures_total{kind!="effect"}[10m]) > 0
              or (outrigger_function_failures_total{kind!="effect"} > 0
                unless last_over_time(outrigger_function_failures_total[1h] offset 10m)))
              * on (job, instance) group_left (cluster) outrigger:node)
        labels: {severity: warning}
        annotations:
          summary: "The {{ $labels.kind }} {{ $labels.name }} of cluster {{ $labels.cluster }} has failed in the last 10 minutes"
          description: The page of a node shows the error with its traceback. Fix the program, and run `outrigger upgrade`.

      # Each node runs queries, but only the leader runs the other functions, so no success ends the row of a former leader.
      - alert: OutriggerFunctionBroken
        expr: |
          max by (cluster, kind, name) (
            (outrigger_function_failures_in_row{kind="query"} >= 3
              or (outrigger_function_failures_in_row >= 3 and on (job, instance) outrigger_role{role="leader"} == 1))
              * on (job, instance) group_left (cluster) outrigger:node)
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "The {{ $labels.kind }} {{ $labels.name }} of cluster {{ $labels.cluster }} has failed {{ $value }} times, with no success in between"
          description: Read the error in `outrigger status --all`. If it came with a new version or a restart, see "After a bad deployment".

      - alert: OutriggerEffectsGivenUp
        expr: |
          group by (cluster, kind, name) (
            (increase(outrigger_function_given_up_total[10m]) > 0
              or (outrigger_function_given_up_total > 0
                unless last_over_time(outrigger_function_given_up_total[1h] offset 10m)))
              * on (job, instance) group_left (cluster) outrigger:node)
        labels: {severity: warning}
        annotations:
          summary: "Effects {{ $labels.name }} of cluster {{ $labels.cluster }} were given up in the last 10 minutes, after their last try"
          description: Read the error in `outrigger status --all`. `outrigger pause NAME` saves the tries of the other effects. See "A timer or an effect fails".

      # `for` is longer than the range, so one slow call of a rare function fires nothing. Effects wait for other services.
      - alert: OutriggerFunctionSlow
        expr: |
          histogram_quantile(0.9, sum by (cluster, kind, name, le) (
            rate(outrigger_function_seconds_bucket{kind!="effect"}[5m])
              * on (job, instance) group_left (cluster) outrigger:node)) > 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The {{ $labels.kind }} {{ $labels.name }} of cluster {{ $labels.cluster }} takes over a second in more than a tenth of its calls"
          description: The page of a node shows the slowest statement with its plan, and so does the log at `a call was slow`. Often an index is missing.

      # Only the leader counts, because a node that lags still has work that is long done. A workflow may wait for months.
      - alert: OutriggerQueueOld
        expr: |
          max by (cluster, kind, name) (
            ((outrigger_function_age_seconds{kind=~"timer|outcome"} > 1 * 60
              or (outrigger_function_age_seconds{kind="effect"} > 10 * 60
                unless on (job, instance) (outrigger_effects_held == 1 or outrigger_effects_paused == 1)
                unless on (job, instance, name) outrigger_function_paused == 1))
              and on (job, instance) outrigger_role{role="leader"} == 1)
              * on (job, instance) group_left (cluster) outrigger:node)
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The queue of the {{ $labels.kind }} {{ $labels.name }} of cluster {{ $labels.cluster }} is {{ $value | humanizeDuration }} behind"
          description: Run `outrigger effects` or `outrigger timers`. Check the receiver and the limits of an effect. Timers are late if functions are slow, or too many are due.

      # A workflow that no longer fits the code, as after a rollback or a forced upgrade, has failed, too.
      - alert: OutriggerWorkflowsFailed
        expr: |
          max by (cluster, kind, name) (
            (outrigger_function_failed{kind="workflow"} > 0 and on (job, instance) outrigger_role{role="leader"} == 1)
              * on (job, instance) group_left (cluster) outrigger:node)
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Cluster {{ $labels.cluster }} has failed or parked workflows of the name {{ $labels.name }}: {{ $value }}"
          description: Run `outrigger workflows --state failed`, and the same with `parked`. Fix the program and run `outrigger upgrade`, or retry or drop each workflow. After a rollback, see "After a bad deployment".

      - alert: OutriggerWorkflowNearLimit
        expr: |
          group by (cluster, name) (
            (outrigger_workflow_near_limit == 1) * on (job, instance) group_left (cluster) outrigger:node)
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "A workflow {{ $labels.name }} of cluster {{ $labels.cluster }} nears its limit of 1,000 steps"
          description: Deploy a version that ends each round with `flow.again`. `outrigger status` names the workflow. See "A workflow nears its limit".

      - alert: OutriggerProgramLeaks
        expr: (outrigger_program_leaks == 1) * on (job, instance) group_left (cluster, name) outrigger:node
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "The program on {{ $labels.name }} of cluster {{ $labels.cluster }} leaks {{ $labels.leak }} in its {{ $labels.process }}"
          description: The node must replace that process again and again. See "The program leaks".

      # One node that knows of a backup is enough.
      - alert: OutriggerBackupMissing
        expr: |
          group by (cluster) ((outrigger_backup_missing == 1) * on (job, instance) group_left (cluster) outrigger:node)
            unless on (cluster)
          (outrigger_backup_good_timestamp_seconds or outrigger_archive_last_timestamp_seconds)
            * on (job, instance) group_left (cluster) outrigger:node
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Cluster {{ $labels.cluster }} was restored, and has had no backup since"
          description: Start the scheduled backups or the archive again, or run `outrigger save --trial FILE`. See "After a restore".

      - alert: OutriggerBackupFailed
        expr: (outrigger_backup_failed == 1) * on (job, instance) group_left (cluster, name) outrigger:node
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "The last backup {{ $labels.schedule }} on {{ $labels.name }} of cluster {{ $labels.cluster }} failed"
          description: Check the log of the backup, and the space and permissions of its destination. Then repeat it.

      # The newest backup of each schedule counts, on whichever node it was made.
      - alert: OutriggerBackupOverdue
        expr: |
          time() - topk by (cluster, schedule) (1,
            outrigger_backup_good_timestamp_seconds * on (job, instance) group_left (cluster, name) outrigger:node)
            > on (cluster, schedule) group_left ()
          2 * min by (cluster, schedule) (outrigger_backup_interval_seconds * on (job, instance) group_left (cluster) outrigger:node)
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The newest backup {{ $labels.schedule }} of cluster {{ $labels.cluster }}, on {{ $labels.name }}, is {{ $value | humanizeDuration }} old"
          description: Check that the scheduled backup still runs. If it has ended, run `outrigger save --forget NAME`.

      # The newest note of each archive counts, on whichever node it is.
      - alert: OutriggerArchiveBehind
        expr: |
          time() - topk by (cluster, schedule) (1,
            outrigger_archive_last_timestamp_seconds * on (job, instance) group_left (cluster, name) outrigger:node) > 60
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The archive {{ $labels.schedule }} of cluster {{ $labels.cluster }}, says {{ $labels.name }}, lacks the newest entries"
          description: Check that `outrigger save --archive` runs, and the space of its destination. `outrigger status` shows what can be restored.

      - alert: OutriggerArchiveGap
        expr: (outrigger_archive_gaps > min_over_time(outrigger_archive_gaps[1h])) * on (job, instance) group_left (cluster, name) outrigger:node
        labels: {severity: warning}
        annotations:
          summary: "The archive {{ $labels.schedule }} of cluster {{ $labels.cluster }}, says {{ $labels.name }}, has a new gap"
          description: A file is missing, or the nodes deleted entries before they were archived. Raise --keep-trailing-mib.
