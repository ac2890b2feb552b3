# Prometheus alerts for one cluster. Its nodes must be scraped under the job name "leasehold".
groups:
  - name: leasehold
    rules:
      - alert: LeaseholdNodeDown
        expr: up{job="leasehold"} == 0
        for: 1m
        annotations: {summary: "{{ $labels.instance }} does not respond"}
      - alert: LeaseholdNoLeader
        expr: (sum(leasehold_leader) or vector(0)) == 0
        for: 15s
        annotations: {summary: "No node that Prometheus can scrape is the leader; without a leader, leases cannot be granted or renewed and do not expire"}
      # A diverged node exits before it can be scraped, so its peers report it.
      - alert: LeaseholdStateDiverged
        expr: leasehold_diverged_peers > 0
        annotations: {summary: "The state of {{ $value }} other members differs from the state of {{ $labels.instance }}; its log names them"}
      - alert: LeaseholdOneFailureLeft
        expr: leasehold_voters > 2 and leasehold_voters_reachable <= floor(leasehold_voters / 2) + 1 and leasehold_leader == 1
        for: 5m
        annotations: {summary: "One more failure stops the cluster: only a bare majority of its {{ $value }} voters responds"}
      - alert: LeaseholdLeaderChanges
        expr: sum(increase(leasehold_leader_changes_total[15m])) > 3
        annotations: {summary: "{{ $value | humanize }} leader changes in 15 minutes; check for slow disks, network problems, or a --heartbeat-timeout that is too short"}
      - alert: LeaseholdSlowDisk
        expr: histogram_quantile(0.99, sum by (instance, le) (rate(leasehold_fsync_seconds_bucket[5m]))) > 0.1
        for: 1m
        annotations: {summary: "1% of the disk writes on {{ $labels.instance }} take {{ $value | humanizeDuration }} or more"}
      - alert: LeaseholdBehind
        expr: leasehold_behind_entries > 10000
        for: 1m
        annotations: {summary: "{{ $labels.instance }} is {{ $value }} entries behind the leader"}
      - alert: LeaseholdStarved
        expr: rate(leasehold_clock_stalled_seconds_total[5m]) > 0.01
        annotations: {summary: "{{ $labels.instance }} gets no CPU for {{ $value | humanizePercentage }} of the time, which delays the expiry of leases"}
      - alert: LeaseholdOverloaded
        expr: rate(leasehold_overload_refusals_total[1m]) > 0
        for: 2m
        annotations: {summary: "{{ $labels.instance }} is overloaded, and refuses {{ $value | humanize }} {{ $labels.work }}s per second"}
      - alert: LeaseholdFileDescriptors
        expr: process_open_fds{job="leasehold"} / process_max_fds{job="leasehold"} > 0.8
        for: 1m
        annotations: {summary: "{{ $labels.instance }} uses {{ $value | humanizePercentage }} of its file descriptor limit (ulimit -n)"}
      # Every node is checked, because its quota applies as soon as it becomes the leader.
      - alert: LeaseholdQuotaNearlyUsed
        expr: leasehold_state_bytes / (leasehold_state_quota_bytes > 0) > 0.8
        for: 1m
        annotations: {summary: "The state uses {{ $value | humanizePercentage }} of the quota of {{ $labels.instance }} (--max-state-bytes); at 100% new leases are refused"}
      - alert: LeaseholdCertificateEnds
        expr: leasehold_certificate_expires_timestamp_seconds - time() < 14 * 86400
        annotations: {summary: "The certificate chain of {{ $labels.instance }} expires in {{ $value | humanizeDuration }}"}
      - alert: LeaseholdReloadFailed
        expr: increase(leasehold_reload_errors_total[5m]) > 0
        annotations: {summary: "{{ $labels.instance }} cannot reload its {{ $labels.file }}; see its log for the reason"}
      - alert: LeaseholdStaleWriter
        expr: sum by (call) (increase(leasehold_requests_total{code="stale_token"}[15m])) > 0
        annotations: {summary: "A write with a stale fencing token was refused; check that the writer noticed the loss of its lease"}
