# Prometheus alerts for a program that uses intentlog. If one Prometheus monitors several logs, add
# the label that tells them apart to each aggregation.
#
# The rules need a scrape at least once a minute, with a timeout of at least five seconds. They are
# silent while scrapes fail, so also alert on up.
#
# There is no alert for pending actions. One that exceeds its contract's PendingLimit is held with
# the reason overdue, which fires IntentlogHeld.
groups:
  - name: intentlog
    rules:
      - alert: IntentlogLogUnreachable
        expr: intentlog_log_reachable == 0
        for: 2m
        labels:
          severity: page
        annotations:
          summary: "A worker can't read its log"
          description: "No request is sent until the log is back. Check the database."
          runbook_url: https://github.com/intentlog/intentlog/blob/main/docs/operations.md#intentloglogunreachable

      # Conflicts between replicas are normal, and have the outcome not_stored. It is also normal
      # that a few callers give up, which has the outcome unknown, but another error_type.
      #
      # The windows of the first two cases are shorter than "for", so that a blip doesn't page. The
      # third can't tell a blip from an outage if calls are more than about five minutes apart. Its
      # last line finds a process's first stored append, which rate can't see.
      - alert: IntentlogCannotAppend
        expr: |
          # Appends keep failing, if only for some jobs.
          sum(rate(intentlog_append_duration_seconds_count{error_type="unknown"}[2m])) > 0
          or
          # All callers keep giving up.
          sum(rate(intentlog_append_duration_seconds_count{intentlog_outcome="unknown"}[2m])) > 0
            unless sum(rate(intentlog_append_duration_seconds_count{intentlog_outcome="stored"}[2m])) > 0
          or
          # Calls are rare, and none succeeds.
          sum(rate(intentlog_append_duration_seconds_count{intentlog_outcome="unknown"}[5m])) > 0
            unless sum(rate(intentlog_append_duration_seconds_count{intentlog_outcome="stored"}[9m])) > 0
            unless sum(intentlog_append_duration_seconds_count{intentlog_outcome="stored"} unless intentlog_append_duration_seconds_count offset 9m)
        for: 3m
        labels:
          severity: page
        annotations:
          summary: "Appends to the log are failing"
          description: "No request is sent until it is recorded. Check the database."
          runbook_url: https://github.com/intentlog/intentlog/blob/main/docs/operations.md#intentlogcannotappend

      # The alert outlasts the worker, because a restarted one can't open the log and exports nothing.
      - alert: IntentlogLogRegressed
        expr: max(max_over_time(intentlog_log_regressed[1h])) > 0
        labels:
          severity: page
        annotations:
          summary: "The log has lost events, so requests may be repeated"
          description: "Stop all workers, and run intentctl restored before you start them again."
          runbook_url: https://github.com/intentlog/intentlog/blob/main/docs/operations.md#intentloglogregressed

      - alert: IntentlogBreakerOpen
        expr: max by (intentlog_target) (intentlog_breaker_open_age_seconds) > 300
        labels:
          severity: ticket
        annotations:
          summary: "Requests or health checks for {{ $labels.intentlog_target }} have been failing for {{ $value | humanizeDuration }}"
          description: "Its circuit breaker is open. Actions wait unsent until a probe succeeds."
          runbook_url: https://github.com/intentlog/intentlog/blob/main/docs/operations.md#intentlogbreakeropen

      - alert: IntentlogBacklog
        expr: max by (intentlog_target) (intentlog_backlog_oldest_age_seconds) > 900
        for: 5m
        labels:
          severity: ticket
        annotations:
          summary: "A request to {{ $labels.intentlog_target }} has been waiting for {{ $value | humanizeDuration }}"
          description: "Check that a worker is running, that the service responds, and the target's limits."
          runbook_url: https://github.com/intentlog/intentlog/blob/main/docs/operations.md#intentlogbacklog

      # A wrapped call that waits for its queue's next delivery is normal, and a busy queue always has
      # some. IntentlogStuck fires if one has waited for an hour.
      - alert: IntentlogHeld
        expr: max by (intentlog_target, intentlog_reason) (intentlog_actions_held{intentlog_reason!="awaiting_call"}) > 0
        for: 5m
        labels:
          severity: ticket
        annotations:
          summary: "{{ $value }} actions of {{ $labels.intentlog_target }} are on hold: {{ $labels.intentlog_reason }}"
          description: "Open the console or run intentctl list to see why, and to resolve them."
          runbook_url: https://github.com/intentlog/intentlog/blob/main/docs/operations.md#intentlogheld

      - alert: IntentlogStuck
        expr: max(intentlog_oldest_age_seconds) > 3600
        for: 5m
        labels:
          severity: ticket
        annotations:
          summary: "An action has been held or in progress for more than an hour"
          description: "Run intentctl list to find it."
          runbook_url: https://github.com/intentlog/intentlog/blob/main/docs/operations.md#intentlogstuck

      - alert: IntentlogUnfinished
        expr: max(intentlog_waiting_oldest_age_seconds) > 3600
        labels:
          severity: ticket
        annotations:
          summary: "A job's function has stopped, and the job has made no progress for {{ $value | humanizeDuration }}"
          description: "Only your program can run it again. Run intentctl list to find the job."
          runbook_url: https://github.com/intentlog/intentlog/blob/main/docs/operations.md#intentlogunfinished

      - alert: IntentlogUndelivered
        expr: max(intentlog_undelivered_oldest_age_seconds) > 300
        labels:
          severity: ticket
        annotations:
          summary: "An outcome has been undelivered for {{ $value | humanizeDuration }}"
          description: "OnOutcome is failing, or no process runs it. intentctl list shows the last error."
          runbook_url: https://github.com/intentlog/intentlog/blob/main/docs/operations.md#intentlogundelivered
