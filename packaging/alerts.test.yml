# promtool test rules packaging/alerts.test.yml
# Each value is one minute. scripts/scenarios/alerts.py tests the other alerts with a real cluster.
rule_files: [alerts.yml]
tests:
  - name: healthy clusters fire nothing, with load, an election, a restart and a failed snapshot
    interval: 1m
    input_series:
      - {series: 'outrigger_node_info{job="outrigger", instance="a1", cluster="a", name="n1"}', values: 1x30}
      - {series: 'outrigger_node_info{job="outrigger", instance="a2", cluster="a", name="n2"}', values: 1x9 stale 1x19}
      - {series: 'outrigger_node_info{job="outrigger", instance="b1", cluster="b", name="n1"}', values: 1x30}
      - {series: 'up{job="outrigger", instance="a1"}', values: 1x30}
      - {series: 'up{job="outrigger", instance="a2"}', values: 1x9 0 1x19}
      - {series: 'up{job="outrigger", instance="b1"}', values: 1x30}
      - {series: 'outrigger_leader_known{job="outrigger", instance="a1"}', values: 1x9 0 1x19}
      - {series: 'outrigger_ready{job="outrigger", instance="a1"}', values: 1x9 0 1x19}
      - {series: 'outrigger_voters{job="outrigger", instance="a1"}', values: 3x30}
      - {series: 'outrigger_voters_working{job="outrigger", instance="a1"}', values: 3x9 1 2 3x18}
      - {series: 'outrigger_voter_missing{job="outrigger", instance="a1", name="n2"}', values: _x10 1 1 stale}
      - {series: 'outrigger_machine_attached{job="outrigger", instance="a2"}', values: 1x9 stale 0 1x18}
      - {series: 'outrigger_commit_index{job="outrigger", instance="a1"}', values: 50000+1000000x30}
      - {series: 'outrigger_applied_index{job="outrigger", instance="a1"}', values: 0+1000000x30}
      - {series: 'outrigger_commit_index{job="outrigger", instance="b1"}', values: 7x30}
      - {series: 'outrigger_applied_index{job="outrigger", instance="b1"}', values: 7x30}
      - {series: 'outrigger_disk_free_bytes{job="outrigger", instance="a1"}', values: 21x30}
      - {series: 'outrigger_disk_size_bytes{job="outrigger", instance="a1"}', values: 100x30}
      - {series: 'outrigger_no_room{job="outrigger", instance="a1"}', values: 0x30}
      - {series: 'outrigger_credential_due{job="outrigger", instance="a1", kind="token", holder="shop#01"}', values: 0x30}
      - {series: 'outrigger_credential_due{job="outrigger", instance="a1", kind="token", holder="#02"}', values: 1x10 stale}
      - {series: 'outrigger_store_bytes{job="outrigger", instance="a1"}', values: 79x30}
      - {series: 'outrigger_quota_bytes{job="outrigger", instance="a1"}', values: 100x30}
      - {series: 'outrigger_store_bytes{job="outrigger", instance="b1"}', values: 999x30}
      - {series: 'outrigger_clock_offset_seconds{job="outrigger", instance="a1", name="n2"}', values: -0.9x30}
      - {series: 'outrigger_snapshots_total{job="outrigger", instance="a1", outcome="failed"}', values: 0x4 1x25}
      - {series: 'outrigger_snapshots_total{job="outrigger", instance="a1", outcome="taken"}', values: 0x6 1x23}
      - {series: 'outrigger_role{job="outrigger", instance="a1", role="leader"}', values: 1x30}
      - {series: 'outrigger_effects_warnings{job="outrigger", instance="a1"}', values: 0 1x3 0x25}
      - {series: 'outrigger_effects_held{job="outrigger", instance="a1"}', values: 0x30}
      - {series: 'outrigger_program_waits_for{job="outrigger", instance="a1", name="n2"}', values: _x3 1x9 stale}
      - {series: 'outrigger_program_refused{job="outrigger", instance="a1"}', values: 0x30}
      - {series: 'outrigger_backup_failed{job="outrigger", instance="a1"}', values: 0x30}
      - {series: 'outrigger_backup_good_timestamp_seconds{job="outrigger", instance="a1"}', values: 0+60x30}
      - {series: 'outrigger_backup_interval_seconds{job="outrigger", instance="a1"}', values: 60x30}
      - {series: 'outrigger_backup_good_timestamp_seconds{job="outrigger", instance="a2"}', values: 0x30}
      - {series: 'outrigger_backup_interval_seconds{job="outrigger", instance="a2"}', values: 60x30}
      - {series: 'outrigger_backup_good_timestamp_seconds{job="outrigger", instance="b1"}', values: 0x30}
    promql_expr_test:
      - {expr: 'count_over_time(ALERTS{alertstate="firing"}[30m])', eval_time: 30m, exp_samples: []}

  - name: nodes that are down keep their names, and another cluster hides nothing
    interval: 1m
    input_series:
      - {series: 'outrigger_node_info{job="outrigger", instance="a1", cluster="a", name="n1"}', values: 1x30}
      - {series: 'outrigger_node_info{job="outrigger", instance="a2", cluster="a", name="n2"}', values: 1 stale}
      - {series: 'outrigger_node_info{job="outrigger", instance="b1", cluster="b", name="n1"}', values: 1 stale}
      - {series: 'up{job="outrigger", instance="a1"}', values: 1x30}
      - {series: 'up{job="outrigger", instance="a2"}', values: 1 0x29}
      - {series: 'up{job="outrigger", instance="b1"}', values: 1 0x29}
      - {series: 'up{job="outrigger", instance="c1"}', values: 0x30}
      - {series: 'outrigger_leader_known{job="outrigger", instance="a1"}', values: 1x30}
      - {series: 'outrigger_voter_missing{job="outrigger", instance="a1", name="n2"}', values: 1x30}
    promql_expr_test:
      - expr: count by (alertname, cluster, name) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - {labels: '{alertname="OutriggerNodeDown", cluster="a", name="n2"}', value: 1}
          - {labels: '{alertname="OutriggerNodeDown", cluster="b", name="n1"}', value: 1}
          - {labels: '{alertname="OutriggerNodeDown", cluster="unknown", name="c1"}', value: 1}
          - {labels: '{alertname="OutriggerClusterDown", cluster="b"}', value: 1}
          - {labels: '{alertname="OutriggerVoterMissing", cluster="a", name="n2"}', value: 1}

  - name: each other problem fires once
    interval: 1m
    input_series:
      - {series: 'outrigger_node_info{job="outrigger", instance="a1", cluster="a", name="n1"}', values: 1x30}
      - {series: 'outrigger_node_info{job="outrigger", instance="a2", cluster="a", name="n2"}', values: 1x30}
      - {series: 'outrigger_ready{job="outrigger", instance="a1"}', values: 1x30}
      - {series: 'outrigger_ready{job="outrigger", instance="a2"}', values: 0x30}
      - {series: 'outrigger_no_room{job="outrigger", instance="a1"}', values: 1x30}
      - {series: 'outrigger_store_bytes{job="outrigger", instance="a1"}', values: 80x30}
      - {series: 'outrigger_quota_bytes{job="outrigger", instance="a1"}', values: 100x30}
      - {series: 'outrigger_machine_attached{job="outrigger", instance="a1"}', values: 1x30}
      - {series: 'outrigger_commit_index{job="outrigger", instance="a1"}', values: 9x30}
      - {series: 'outrigger_applied_index{job="outrigger", instance="a1"}', values: 8x30}
      - {series: 'outrigger_clock_offset_seconds{job="outrigger", instance="a1", name="n2"}', values: -2x30}
      - {series: 'outrigger_clock_offset_seconds{job="outrigger", instance="a2", name="n1"}', values: 2x30}
      - {series: 'outrigger_snapshots_total{job="outrigger", instance="a1", outcome="failed"}', values: 0+1x30}
      - {series: 'outrigger_snapshots_total{job="outrigger", instance="a1", outcome="taken"}', values: 4x30}
      - {series: 'outrigger_role{job="outrigger", instance="a1", role="leader"}', values: 1x30}
      - {series: 'outrigger_effects_warnings{job="outrigger", instance="a1"}', values: 1x30}
      - {series: 'outrigger_effects_warnings{job="outrigger", instance="a2"}', values: 1x30}
      - {series: 'outrigger_effects_held{job="outrigger", instance="a1"}', values: 1x30}
      - {series: 'outrigger_program_waits_for{job="outrigger", instance="a1", name="n3"}', values: 1x30}
      - {series: 'outrigger_program_waits_for{job="outrigger", instance="a2", name="n3"}', values: 1x30}
      - {series: 'outrigger_program_refused{job="outrigger", instance="a1"}', values: 1x30}
      - {series: 'outrigger_backup_failed{job="outrigger", instance="a1"}', values: 1x30}
      - {series: 'outrigger_backup_good_timestamp_seconds{job="outrigger", instance="a1"}', values: 0x30}
      - {series: 'outrigger_backup_interval_seconds{job="outrigger", instance="a1"}', values: 300x30}
      - {series: 'outrigger_backup_good_timestamp_seconds{job="outrigger", instance="a1", schedule="works"}', values: 0+60x30}
      - {series: 'outrigger_backup_interval_seconds{job="outrigger", instance="a1", schedule="works"}', values: 60x30}
      - {series: 'outrigger_archive_last_timestamp_seconds{job="outrigger", instance="a1", schedule="stopped"}', values: 0x30}
      - {series: 'outrigger_archive_last_timestamp_seconds{job="outrigger", instance="a1", schedule="works"}', values: 0+60x30}
      - {series: 'outrigger_archive_gaps{job="outrigger", instance="a1", schedule="works"}', values: 0x15 1x15}
      - {series: 'outrigger_starts_total{job="outrigger", instance="a1"}', values: 0+1x30}
      - {series: 'outrigger_leader_losses_total{job="outrigger", instance="a1"}', values: 0+1x30}
      - {series: 'outrigger_certificate_expiry_timestamp_seconds{job="outrigger", instance="a1"}', values: 86400x30}
      - {series: 'outrigger_credential_due{job="outrigger", instance="a1", kind="token", holder="shop#01"}', values: 1x30}
    promql_expr_test:
      - expr: count by (alertname, cluster, name) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - {labels: '{alertname="OutriggerNotReady", cluster="a", name="n2"}', value: 1}
          - {labels: '{alertname="OutriggerClockWrong", cluster="a", name="n2"}', value: 1}
          - {labels: '{alertname="OutriggerNoRoom", cluster="a", name="n1"}', value: 1}
          - {labels: '{alertname="OutriggerQuotaNearlyFull", cluster="a", name="n1"}', value: 1}
          - {labels: '{alertname="OutriggerProgramFails", cluster="a", name="n1"}', value: 1}
          - {labels: '{alertname="OutriggerNodeLags", cluster="a", name="n1"}', value: 1}
          - {labels: '{alertname="OutriggerSnapshotsFail", cluster="a", name="n1"}', value: 1}
          - {labels: '{alertname="OutriggerEffectsWarning", cluster="a", name="n1"}', value: 1}
          - {labels: '{alertname="OutriggerDeploymentIncomplete", cluster="a", name="n3"}', value: 1}
          - {labels: '{alertname="OutriggerProgramRefused", cluster="a", name="n1"}', value: 1}
          - {labels: '{alertname="OutriggerEffectsHeld", cluster="a", name="n1"}', value: 1}
          - {labels: '{alertname="OutriggerNodeRestarts", cluster="a", name="n1"}', value: 1}
          - {labels: '{alertname="OutriggerLeaderChanges", cluster="a", name="n1"}', value: 1}
          - {labels: '{alertname="OutriggerCertificateExpires", cluster="a", name="n1"}', value: 1}
          - {labels: '{alertname="OutriggerCredentialExpires", cluster="a"}', value: 1}
          - {labels: '{alertname="OutriggerBackupFailed", cluster="a", name="n1"}', value: 1}
          - {labels: '{alertname="OutriggerBackupOverdue", cluster="a", name="n1"}', value: 1}
          - {labels: '{alertname="OutriggerArchiveBehind", cluster="a", name="n1"}', value: 1}
          - {labels: '{alertname="OutriggerArchiveGap", cluster="a", name="n1"}', value: 1}

  - name: a failure of a function fires for ten minutes, also if its counter begins with it
    interval: 1m
    input_series:
      - {series: 'outrigger_node_info{job="outrigger", instance="a1", cluster="a", name="n1"}', values: 1x60}
      - {series: 'outrigger_node_info{job="outrigger", instance="a2", cluster="a", name="n2"}', values: 1x60}
      - {series: 'outrigger_role{job="outrigger", instance="a1", role="leader"}', values: 1x60}
      - {series: 'outrigger_role{job="outrigger", instance="a2", role="leader"}', values: 0x60}
      - {series: 'outrigger_function_failures_total{job="outrigger", instance="a1", kind="command", name="first"}', values: 0x19 1x40}
      - {series: 'outrigger_function_failures_total{job="outrigger", instance="a1", kind="timer", name="new"}', values: _x20 1x40}
      - {series: 'outrigger_function_failures_total{job="outrigger", instance="a1", kind="query", name="everywhere"}', values: 0x19 1x40}
      - {series: 'outrigger_function_failures_total{job="outrigger", instance="a2", kind="query", name="everywhere"}', values: 0x19 3x40}
      - {series: 'outrigger_function_failures_total{job="outrigger", instance="a2", kind="query", name="after_restart"}', values: 7x18 stale 1x40}
      - {series: 'outrigger_function_failures_total{job="outrigger", instance="a1", kind="command", name="never"}', values: 0x60}
      - {series: 'outrigger_function_failures_total{job="outrigger", instance="a1", kind="timer", name="new_and_well"}', values: _x20 0x40}
      - {series: 'outrigger_function_failures_total{job="outrigger", instance="a1", kind="command", name="long_ago"}', values: 5x10 stale _x4 5x44}
      - {series: 'outrigger_function_failures_total{job="outrigger", instance="a2", kind="command", name="long_ago"}', values: 5x19 0x40}
      - {series: 'outrigger_function_failures_total{job="outrigger", instance="a1", kind="effect", name="tried_again"}', values: 0+1x60}
    promql_expr_test:
      - {expr: ALERTS, eval_time: 19m, exp_samples: []}
      - expr: count by (alertname, cluster, kind, name) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - {labels: '{alertname="OutriggerFunctionFails", cluster="a", kind="command", name="first"}', value: 1}
          - {labels: '{alertname="OutriggerFunctionFails", cluster="a", kind="timer", name="new"}', value: 1}
          - {labels: '{alertname="OutriggerFunctionFails", cluster="a", kind="query", name="everywhere"}', value: 1}
          - {labels: '{alertname="OutriggerFunctionFails", cluster="a", kind="query", name="after_restart"}', value: 1}
      - expr: count by (alertname, cluster, kind, name) (ALERTS{alertstate="firing"})
        eval_time: 24m
        exp_samples:
          - {labels: '{alertname="OutriggerFunctionFails", cluster="a", kind="command", name="first"}', value: 1}
          - {labels: '{alertname="OutriggerFunctionFails", cluster="a", kind="timer", name="new"}', value: 1}
          - {labels: '{alertname="OutriggerFunctionFails", cluster="a", kind="query", name="everywhere"}', value: 1}
          - {labels: '{alertname="OutriggerFunctionFails", cluster="a", kind="query", name="after_restart"}', value: 1}
      - {expr: ALERTS, eval_time: 31m, exp_samples: []}

  - name: a function is slow if more than a tenth of its calls on all nodes are, for some time
    interval: 1m
    input_series:
      - {series: 'outrigger_node_info{job="outrigger", instance="a1", cluster="a", name="n1"}', values: 1x60}
      - {series: 'outrigger_node_info{job="outrigger", instance="a2", cluster="a", name="n2"}', values: 1x60}
      - {series: 'outrigger_role{job="outrigger", instance="a1", role="leader"}', values: 1x60}
      - {series: 'outrigger_role{job="outrigger", instance="a2", role="leader"}', values: 0x60}
      - {series: 'outrigger_function_seconds_bucket{job="outrigger", instance="a1", kind="query", name="slow", le="1"}', values: 0+85x60}
      - {series: 'outrigger_function_seconds_bucket{job="outrigger", instance="a1", kind="query", name="slow", le="2.5"}', values: 0+100x60}
      - {series: 'outrigger_function_seconds_bucket{job="outrigger", instance="a1", kind="query", name="slow", le="+Inf"}', values: 0+100x60}
      - {series: 'outrigger_function_seconds_bucket{job="outrigger", instance="a1", kind="query", name="mostly_fast", le="1"}', values: 0+95x60}
      - {series: 'outrigger_function_seconds_bucket{job="outrigger", instance="a1", kind="query", name="mostly_fast", le="2.5"}', values: 0+100x60}
      - {series: 'outrigger_function_seconds_bucket{job="outrigger", instance="a1", kind="query", name="mostly_fast", le="+Inf"}', values: 0+100x60}
      - {series: 'outrigger_function_seconds_bucket{job="outrigger", instance="a2", kind="query", name="mostly_fast", le="1"}', values: 0x60}
      - {series: 'outrigger_function_seconds_bucket{job="outrigger", instance="a2", kind="query", name="mostly_fast", le="2.5"}', values: 0+1x60}
      - {series: 'outrigger_function_seconds_bucket{job="outrigger", instance="a2", kind="query", name="mostly_fast", le="+Inf"}', values: 0+1x60}
      - {series: 'outrigger_function_seconds_bucket{job="outrigger", instance="a1", kind="command", name="slow_once", le="1"}', values: 0x60}
      - {series: 'outrigger_function_seconds_bucket{job="outrigger", instance="a1", kind="command", name="slow_once", le="2.5"}', values: 0x9 1x50}
      - {series: 'outrigger_function_seconds_bucket{job="outrigger", instance="a1", kind="command", name="slow_once", le="+Inf"}', values: 0x9 1x50}
      - {series: 'outrigger_function_seconds_bucket{job="outrigger", instance="a1", kind="effect", name="waits", le="1"}', values: 0x60}
      - {series: 'outrigger_function_seconds_bucket{job="outrigger", instance="a1", kind="effect", name="waits", le="2.5"}', values: 0+100x60}
      - {series: 'outrigger_function_seconds_bucket{job="outrigger", instance="a1", kind="effect", name="waits", le="+Inf"}', values: 0+100x60}
    promql_expr_test:
      - expr: count by (alertname, cluster, kind, name) (count_over_time(ALERTS{alertstate="firing"}[1h]))
        eval_time: 30m
        exp_samples:
          - {labels: '{alertname="OutriggerFunctionSlow", cluster="a", kind="query", name="slow"}', value: 1}

  - name: old queues and failed workflows fire once, by the numbers of the leader
    interval: 1m
    input_series:
      - {series: 'outrigger_node_info{job="outrigger", instance="a1", cluster="a", name="n1"}', values: 1x60}
      - {series: 'outrigger_node_info{job="outrigger", instance="a2", cluster="a", name="n2"}', values: 1x60}
      - {series: 'outrigger_role{job="outrigger", instance="a1", role="leader"}', values: 1x60}
      - {series: 'outrigger_role{job="outrigger", instance="a2", role="leader"}', values: 0x60}
      - {series: 'outrigger_function_age_seconds{job="outrigger", instance="a1", kind="effect", name="stuck"}', values: 0+60x60}
      - {series: 'outrigger_function_age_seconds{job="outrigger", instance="a2", kind="effect", name="stuck"}', values: 0+60x60}
      - {series: 'outrigger_function_age_seconds{job="outrigger", instance="a1", kind="effect", name="busy"}', values: 500x60}
      - {series: 'outrigger_function_age_seconds{job="outrigger", instance="a1", kind="timer", name="late"}', values: 90x60}
      - {series: 'outrigger_function_age_seconds{job="outrigger", instance="a1", kind="outcome", name="late"}', values: 90x60}
      - {series: 'outrigger_function_age_seconds{job="outrigger", instance="a1", kind="timer", name="burst"}', values: 0 60 120 180 0x56}
      - {series: 'outrigger_function_age_seconds{job="outrigger", instance="a1", kind="timer", name="done"}', values: 0x60}
      - {series: 'outrigger_function_age_seconds{job="outrigger", instance="a2", kind="timer", name="done"}', values: 0+60x60}
      - {series: 'outrigger_function_age_seconds{job="outrigger", instance="a1", kind="workflow", name="patient"}', values: 864000+60x60}
      - {series: 'outrigger_function_failed{job="outrigger", instance="a1", kind="workflow", name="broken"}', values: 2x60}
      - {series: 'outrigger_function_failed{job="outrigger", instance="a2", kind="workflow", name="broken"}', values: 2x60}
      - {series: 'outrigger_function_failed{job="outrigger", instance="a1", kind="workflow", name="patient"}', values: 0x60}
      - {series: 'outrigger_function_failed{job="outrigger", instance="a1", kind="timer", name="kept"}', values: 1x60}
    promql_expr_test:
      - expr: count by (alertname, cluster, kind, name) (count_over_time(ALERTS{alertstate="firing"}[1h]))
        eval_time: 30m
        exp_samples:
          - {labels: '{alertname="OutriggerQueueOld", cluster="a", kind="effect", name="stuck"}', value: 1}
          - {labels: '{alertname="OutriggerQueueOld", cluster="a", kind="timer", name="late"}', value: 1}
          - {labels: '{alertname="OutriggerQueueOld", cluster="a", kind="outcome", name="late"}', value: 1}
          - {labels: '{alertname="OutriggerWorkflowsFailed", cluster="a", kind="workflow", name="broken"}', value: 1}

  - name: effects that are held fire only their own alert
    interval: 1m
    input_series:
      - {series: 'outrigger_node_info{job="outrigger", instance="a1", cluster="a", name="n1"}', values: 1x60}
      - {series: 'outrigger_node_info{job="outrigger", instance="a2", cluster="a", name="n2"}', values: 1x60}
      - {series: 'outrigger_role{job="outrigger", instance="a1", role="leader"}', values: 1x60}
      - {series: 'outrigger_role{job="outrigger", instance="a2", role="leader"}', values: 0x60}
      - {series: 'outrigger_effects_held{job="outrigger", instance="a1"}', values: 1x60}
      - {series: 'outrigger_function_age_seconds{job="outrigger", instance="a1", kind="effect", name="held"}', values: 0+60x60}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS)
        eval_time: 30m
        exp_samples:
          - {labels: '{alertname="OutriggerEffectsHeld"}', value: 1}

  - name: a leak names its node, and a long workflow its function
    interval: 1m
    input_series:
      - {series: 'outrigger_node_info{job="outrigger", instance="a1", cluster="a", name="n1"}', values: 1x60}
      - {series: 'outrigger_node_info{job="outrigger", instance="a2", cluster="a", name="n2"}', values: 1x60}
      - {series: 'outrigger_program_leaks{job="outrigger", instance="a1", process="queries", leak="files"}', values: 1x60}
      - {series: 'outrigger_program_leaks{job="outrigger", instance="a2", process="queries", leak="files"}', values: 0x60}
      - {series: 'outrigger_workflow_near_limit{job="outrigger", instance="a1", name="dunning"}', values: 1x60}
      - {series: 'outrigger_workflow_near_limit{job="outrigger", instance="a2", name="dunning"}', values: 1x60}
    promql_expr_test:
      - expr: count by (alertname, name) (ALERTS{alertname=~".*(Leaks|NearLimit)"})
        eval_time: 30m
        exp_samples:
          - {labels: '{alertname="OutriggerProgramLeaks", name="n1"}', value: 1}
          - {labels: '{alertname="OutriggerWorkflowNearLimit", name="dunning"}', value: 1}

  - name: pauses fire only their own alerts
    interval: 1m
    input_series:
      - {series: 'outrigger_node_info{job="outrigger", instance="a1", cluster="a", name="n1"}', values: 1x60}
      - {series: 'outrigger_node_info{job="outrigger", instance="b1", cluster="b", name="n1"}', values: 1x60}
      - {series: 'outrigger_role{job="outrigger", instance="a1", role="leader"}', values: 1x60}
      - {series: 'outrigger_role{job="outrigger", instance="b1", role="leader"}', values: 1x60}
      - {series: 'outrigger_function_paused{job="outrigger", instance="a1", name="charge"}', values: 1x60}
      - {series: 'outrigger_function_paused{job="outrigger", instance="a1", name="briefly"}', values: 1x3 stale}
      - {series: 'outrigger_effects_paused{job="outrigger", instance="a1"}', values: 0x60}
      - {series: 'outrigger_effects_paused{job="outrigger", instance="b1"}', values: 1x60}
      - {series: 'outrigger_function_age_seconds{job="outrigger", instance="a1", kind="effect", name="charge"}', values: 0+60x60}
      - {series: 'outrigger_function_age_seconds{job="outrigger", instance="a1", kind="effect", name="mail"}', values: 0+60x60}
      - {series: 'outrigger_function_age_seconds{job="outrigger", instance="b1", kind="effect", name="mail"}', values: 0+60x60}
    promql_expr_test:
      - expr: count by (alertname, cluster, name) (count_over_time(ALERTS{alertstate="firing"}[1h]))
        eval_time: 40m
        exp_samples:
          - {labels: '{alertname="OutriggerFunctionPaused", cluster="a", name="charge"}', value: 1}
          - {labels: '{alertname="OutriggerQueueOld", cluster="a", name="mail"}', value: 1}
          - {labels: '{alertname="OutriggerEffectsPaused", cluster="b", name="n1"}', value: 1}

  - name: a row of failures counts on the leader, and for a query on each node; a counter of effects can begin with one that is given up
    interval: 1m
    input_series:
      - {series: 'outrigger_node_info{job="outrigger", instance="a1", cluster="a", name="n1"}', values: 1x60}
      - {series: 'outrigger_node_info{job="outrigger", instance="a2", cluster="a", name="n2"}', values: 1x60}
      - {series: 'outrigger_role{job="outrigger", instance="a1", role="leader"}', values: 1x60}
      - {series: 'outrigger_role{job="outrigger", instance="a2", role="leader"}', values: 0x60}
      - {series: 'outrigger_function_failures_in_row{job="outrigger", instance="a1", kind="command", name="broken"}', values: 3x60}
      - {series: 'outrigger_function_failures_in_row{job="outrigger", instance="a1", kind="command", name="bad_request"}', values: 2x60}
      - {series: 'outrigger_function_failures_in_row{job="outrigger", instance="a2", kind="command", name="cured"}', values: 9x60}
      - {series: 'outrigger_function_failures_in_row{job="outrigger", instance="a2", kind="query", name="report"}', values: 9x60}
      - {series: 'outrigger_function_given_up_total{job="outrigger", instance="a1", kind="effect", name="charge"}', values: _x5 1x55}
      - {series: 'outrigger_function_given_up_total{job="outrigger", instance="a1", kind="effect", name="mail"}', values: 0x60}
    promql_expr_test:
      - expr: count by (alertname, cluster, name) (count_over_time(ALERTS{alertstate="firing"}[1h]))
        eval_time: 40m
        exp_samples:
          - {labels: '{alertname="OutriggerFunctionBroken", cluster="a", name="broken"}', value: 1}
          - {labels: '{alertname="OutriggerFunctionBroken", cluster="a", name="report"}', value: 1}
          - {labels: '{alertname="OutriggerEffectsGivenUp", cluster="a", name="charge"}', value: 1}

  - name: a restore and a planned restart are no crash loop, and one node that knows of a backup is enough
    interval: 1m
    input_series:
      - {series: 'outrigger_node_info{job="outrigger", instance="a1", cluster="a", name="n1"}', values: 1x60}
      - {series: 'outrigger_node_info{job="outrigger", instance="a2", cluster="a", name="n2"}', values: 1x60}
      - {series: 'outrigger_node_info{job="outrigger", instance="b1", cluster="b", name="n1"}', values: 1x60}
      - {series: 'outrigger_starts_total{job="outrigger", instance="a1"}', values: 7x14 stale 3x2 4x40}
      - {series: 'outrigger_backup_missing{job="outrigger", instance="a1"}', values: 0x60}
      - {series: 'outrigger_backup_good_timestamp_seconds{job="outrigger", instance="a1"}', values: 0+60x60}
      - {series: 'outrigger_backup_missing{job="outrigger", instance="a2"}', values: 1x60}
      - {series: 'outrigger_backup_missing{job="outrigger", instance="b1"}', values: 1x60}
    promql_expr_test:
      - expr: count by (alertname, cluster, name) (count_over_time(ALERTS{alertstate="firing"}[1h]))
        eval_time: 40m
        exp_samples:
          - {labels: '{alertname="OutriggerBackupMissing", cluster="b"}', value: 1}
