# promtool tests for the published alert rules, with their real thresholds and durations.
rule_files: [../../docs/monitoring/alerts.yml]
evaluation_interval: 1m
tests:
  - name: every alert fires for failures that start at minute ten
    interval: 1m
    input_series:
      - {series: 'narwhal_is_leader{job="narwhal", instance="a"}', values: '1x9 0x50'}
      - {series: 'up{job="narwhal", instance="a"}', values: '1x9 0x50'}
      - {series: 'narwhal_raft_voters{job="narwhal", instance="a", alive="false"}', values: '0x9 1x50'}
      - {series: 'narwhal_raft_term{job="narwhal", instance="a"}', values: '1x9 1+1x50'}
      - {series: 'narwhal_queue_oldest_seconds{job="narwhal", instance="a"}', values: '0x9 60+60x50'}
      - {series: 'narwhal_attempts_ended_total{job="narwhal", instance="a", cause="node_lost"}', values: '0x9 0+1x50'}
      - {series: 'narwhal_disk_full{job="narwhal", instance="a"}', values: '0x9 1x50'}
      - {series: 'narwhal_events_waiting{job="narwhal", instance="a"}', values: '0x9 2000x50'}
      - {series: 'narwhal_backup_failed{job="narwhal", instance="a"}', values: '0x9 1x50'}
      - {series: 'narwhal_backup_interval_seconds{job="narwhal", instance="a"}', values: '60x60'}
      - {series: 'narwhal_backup_last_success_timestamp_seconds{job="narwhal", instance="a"}', values: '0+60x9 540x50'}
    promql_expr_test:
      - expr: count(ALERTS)
        eval_time: 9m
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 40m
        exp_samples:
          - {labels: '{alertname="NarwhalNoLeader"}', value: 1}
          - {labels: '{alertname="NarwhalNodeDown"}', value: 1}
          - {labels: '{alertname="NarwhalVoterMissing"}', value: 1}
          - {labels: '{alertname="NarwhalElections"}', value: 1}
          - {labels: '{alertname="NarwhalQueueStuck"}', value: 1}
          - {labels: '{alertname="NarwhalJobsLostTheirNodes"}', value: 1}
          - {labels: '{alertname="NarwhalDiskFull"}', value: 1}
          - {labels: '{alertname="NarwhalEventsWait"}', value: 1}
          - {labels: '{alertname="NarwhalBackupFailed"}', value: 1}
          - {labels: '{alertname="NarwhalBackupOverdue"}', value: 1}
  - name: no alert fires if no backups are scheduled
    interval: 1m
    input_series:
      - {series: 'narwhal_is_leader{job="narwhal", instance="a"}', values: '1x60'}
      - {series: 'narwhal_backup_failed{job="narwhal", instance="a"}', values: '0x60'}
      - {series: 'narwhal_backup_interval_seconds{job="narwhal", instance="a"}', values: '0x60'}
      - {series: 'narwhal_backup_last_success_timestamp_seconds{job="narwhal", instance="a"}', values: '0x60'}
    promql_expr_test:
      - {expr: 'count(ALERTS)', eval_time: 40m}
  - name: no alert fires for a node restart and an election
    interval: 1m
    input_series:
      - {series: 'narwhal_is_leader{job="narwhal", instance="a"}', values: '1x9 0 1x50'}
      - {series: 'up{job="narwhal", instance="a"}', values: '1x9 0 0 1x50'}
      - {series: 'narwhal_raft_voters{job="narwhal", instance="a", alive="false"}', values: '0x9 1 1 0x50'}
      - {series: 'narwhal_raft_term{job="narwhal", instance="a"}', values: '1x9 2x50'}
      - {series: 'narwhal_queue_oldest_seconds{job="narwhal", instance="a"}', values: '0x9 60 120 0x50'}
      - {series: 'narwhal_attempts_ended_total{job="narwhal", instance="a", cause="node_lost"}', values: '0x9 0 4x50'}
    promql_expr_test:
      - {expr: 'count(ALERTS{alertstate="firing"})', eval_time: 10m}
      - {expr: 'count(ALERTS{alertstate="firing"})', eval_time: 11m}
      - {expr: 'count(ALERTS{alertstate="firing"})', eval_time: 12m}
