# Alert rules for Prometheus; docs/monitoring/README.md explains how to load them.
# Scrape every node as job "narwhal".
groups:
  - name: narwhal
    rules:
      - alert: NarwhalNoLeader
        expr: (sum(narwhal_is_leader) or vector(0)) == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: The cluster has no leader. Running jobs continue, but no new jobs start.
          action: Run `narwhal status` to see which voters are missing. If the majority is gone permanently, see "Recovering from a lost majority" in docs/backup.md.

      - alert: NarwhalNodeDown
        expr: up{job="narwhal"} == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is down. Its jobs have moved to other nodes."
          action: Restart the node; it cleans up automatically. If it was a voter, the leader promotes another node.

      - alert: NarwhalVoterMissing
        expr: max(narwhal_raft_voters{alive="false"}) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} voters are down, so the cluster tolerates fewer failures."
          action: Run `narwhal status`. The leader replaces a voter if another node can vote; otherwise add a node.

      - alert: NarwhalElections
        expr: max(delta(narwhal_raft_term[15m])) > 4
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} elections in 15 minutes."
          action: The voters are short of CPU, or their disks or network are slow. Check narwhal_log_commit_seconds, and raise --heartbeat if you cannot remove the cause.

      - alert: NarwhalQueueStuck
        expr: max(narwhal_queue_oldest_seconds) > 900
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: A job has waited for a node for {{ $value | humanizeDuration }}.
          action: "`narwhal jobs --status queued` lists it, and `narwhal why JOB` shows why each node cannot run it."

      - alert: NarwhalJobsLostTheirNodes
        expr: sum(increase(narwhal_attempts_ended_total{cause="node_lost"}[30m])) > 5
        labels: {severity: warning}
        annotations:
          summary: Jobs lost their node {{ $value | humanize }} times in half an hour.
          action: A node keeps failing or losing its network. `narwhal nodes` shows which nodes are down, and `narwhal build timeline BUILD` shows where a job ran.

      - alert: NarwhalHostPaused
        expr: max by (name) (max_over_time(narwhal_node_paused[2m])) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.name }} is broken, so it gets no jobs."
          action: Run narwhal status for the reason. The host returns by itself when it is repaired.

      - alert: NarwhalDiskFull
        expr: narwhal_disk_full == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The disk of {{ $labels.instance }} is full, so the node accepts no jobs."
          action: narwhal has nothing more to evict. Free disk space, or lower --keep-files and --keep-logs.

      - alert: NarwhalEventsWait
        expr: max(narwhal_events_waiting) > 1000
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} events are waiting because RabbitMQ is not accepting them. Above 50,000, the oldest are dropped."
          action: Check the broker. The leader's log has the error.

      - alert: NarwhalBackupFailed
        expr: max(narwhal_backup_failed) == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: The last scheduled backup failed or is incomplete.
          action: "`narwhal status` shows the error. The leader tries again by itself."

      - alert: NarwhalBackupOverdue
        expr: time() - max(narwhal_backup_last_success_timestamp_seconds) > 2 * (max(narwhal_backup_interval_seconds) > 0)
        for: 20m
        labels: {severity: critical}
        annotations:
          summary: No scheduled backup has succeeded for two intervals.
          action: Run `narwhal doctor`. Until the cause is removed, use `narwhal snapshot save`.
