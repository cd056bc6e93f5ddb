# Alerts for a program that uses intentlog, for Prometheus. Pending actions alert nobody: one that
# exceeds its contract's PendingLimit is held, with the reason overdue.
groups:
  - name: intentlog
    rules:
      - alert: IntentlogHeld
        expr: max by (intentlog_target, intentlog_reason) (intentlog_actions_held) > 0
        for: 5m
        labels:
          severity: ticket
        annotations:
          summary: "{{ $value }} actions of {{ $labels.intentlog_target }} are on hold: {{ $labels.intentlog_reason }}"
          description: Nothing is sent for them for now. The console and intentctl show why, and take decisions.
      - alert: IntentlogStuck
        expr: max(intentlog_oldest_age_seconds) > 3600
        for: 5m
        labels:
          severity: ticket
        annotations:
          summary: An action has been held or in progress for an hour
          description: Is a worker running, and does the service respond?
      # Conflicts between replicas have the outcome not_stored. They are normal.
      - alert: IntentlogCannotAppend
        expr: sum(rate(intentlog_append_duration_seconds_count{intentlog_outcome="unknown"}[5m])) > 0
        for: 2m
        labels:
          severity: page
        annotations:
          summary: Appends to the log are failing
          description: No request is sent until it is recorded. Check the store.
