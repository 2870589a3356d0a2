# Alerts for Prometheus. Change the thresholds to what is normal for your jobs.
# Alerts on attempts use the first source that a queue has: the history of all workers and drains
# (eddy_queue_*_total), a worker's own counters, or on NATS the counts of recent drains (eddy_queue_recent_*).
# Without last_over_time, one failed scrape would begin the 15 minutes of EddyManyFailures again.
groups:
  - name: eddy
    rules:
      - alert: EddyNoMetrics
        expr: absent(eddy_broker_up)
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: Prometheus gets no metrics of Eddy
          description: >-
            For 5 minutes, the app is down or Prometheus cannot read its metrics. Its page Status > Target health says
            why. With 401, its token is missing or wrong.

      - alert: EddyBrokerDown
        expr: eddy_broker_up == 0
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} cannot reach its broker"
          description: No job can be enqueued or started there. The worker goes on when the broker is back.

      - alert: EddyUnreadableQueue
        expr: max by (job, queue) (eddy_queue_unreadable) > 0
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: "Queue {{ $labels.queue }} cannot be read"
          description: The broker is up. The dashboard shows the queue's error.

      - alert: EddyOmittedQueues
        expr: eddy_omitted_queues > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "The metrics of {{ $labels.instance }} lack {{ $value }} queues"
          description: One invocation cannot count them all. Scrape in more shards, as in /metrics?shard=1/3.

      - alert: EddyDeadLetters
        expr: max by (job, queue) (eddy_queue_jobs{state="dead"}) > 0
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.queue }} has {{ $value }} dead letters"
          description: "See why with `eddy dead {{ $labels.queue }}`. Then redrive or clear them."

      # The added 10 keeps a few failures in a quiet queue from counting.
      - alert: EddyFailingSteps
        expr: >-
          (max by (job, queue) (increase(eddy_queue_failed_steps_total[5m]) / (increase(eddy_queue_runs_total[5m]) + 10))
          or sum by (job, queue) (increase(eddy_failed_steps_total[5m]))
          / (sum by (job, queue) (increase(eddy_started_total[5m])) + 10)
          or max by (job, queue) (eddy_queue_recent_failed_steps / (eddy_queue_recent_started + 10))) > 0.25
        labels:
          severity: warning
        annotations:
          summary: "Many steps of {{ $labels.queue }} fail"
          description: "See why with `eddy runs {{ $labels.queue }} --failures`. The runs fail once their attempts are used up."

      - alert: EddyBlockedRuns
        expr: max by (job, queue) (eddy_queue_runs{state="blocked"}) > 0
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.queue }} has {{ $value }} blocked runs"
          description: "The code does not fit their journals. See why with `eddy runs {{ $labels.queue }} --failures`."

      - alert: EddyWorkNotUndone
        expr: max by (job, queue) (eddy_queue_runs{state="not_undone"}) > 0
        labels:
          severity: critical
        annotations:
          summary: "{{ $value }} runs of {{ $labels.queue }} have left work that was not undone"
          description: "Check each of `eddy runs {{ $labels.queue }} --not-undone`. Then resume or delete it."

      # A job's age counts from its enqueue, so a queue of delayed jobs needs a higher threshold.
      - alert: EddyOldJobs
        expr: max by (job, queue) (eddy_queue_oldest_seconds) > 600
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.queue }} is {{ $value | humanizeDuration }} behind"
          description: The workers are too few or too slow, or the queue is paused or limited.

      # With a cron that runs less often than every 5 minutes, raise the threshold to its interval.
      - alert: EddyNotDrained
        expr: max by (job, queue) (eddy_queue_undrained_seconds) > 0
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "Nothing has drained {{ $labels.queue }} for {{ $value | humanizeDuration }}"
          description: Jobs are waiting. Check that the queue's worker or cron trigger runs.

      - alert: EddyManyFailures
        expr: >-
          (max by (job, queue) ((rate(eddy_queue_retried_total[15m]) + rate(eddy_queue_dead_total[15m]))
          / rate(eddy_queue_runs_total[15m]))
          or sum by (job, queue) (rate(eddy_retried_total[15m]) + rate(eddy_dead_total[15m]))
          / sum by (job, queue) (rate(eddy_started_total[15m]))
          or max by (job, queue) ((last_over_time(eddy_queue_recent_retried[2m]) + last_over_time(eddy_queue_recent_dead[2m]))
          / last_over_time(eddy_queue_recent_started[2m]))) > 0.25
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "{{ $value | humanizePercentage }} of the jobs of {{ $labels.queue }} fail"
          description: The log has a line with the error for each of them.

      - alert: EddyLostLeases
        expr: >-
          (max by (job, queue) (increase(eddy_queue_lost_total[15m]))
          or sum by (job, queue) (increase(eddy_lost_total[15m]))
          or max by (job, queue) (eddy_queue_recent_lost)) > 0
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.queue }} lost the leases of jobs"
          description: >-
            These jobs probably run twice. A handler blocked the event loop, or the broker was away for longer
            than a lease.
