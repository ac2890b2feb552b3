# Prometheus alerts for one cluster. Its nodes must be scraped at least once per minute, under the job name "leasehold".
groups:
  - name: leasehold
    rules:
      - alert: LeaseholdNodeDown
        expr: up{job="leasehold"} == 0
        for: 1m
        annotations: {summary: "{{ $labels.instance }} does not respond"}
      # The nodes are scraped at different times, so the scrapes can miss a leader that moves. If a node has a
      # new term and new entries since its previous scrape, an election has succeeded.
      - alert: LeaseholdNoLeader
        expr: |
          (sum(leasehold_leader) or vector(0)) == 0
          unless on () (leasehold_term and idelta(leasehold_term[3m]) > 0 and idelta(leasehold_applied_index[3m]) > 0)
        for: 1m
        annotations: {summary: "No node that Prometheus can scrape is the leader; without a leader, leases cannot be granted or renewed and do not expire"}
      # A diverged node exits before it can be scraped, so its peers report it.
      - alert: LeaseholdStateDiverged
        expr: leasehold_diverged_peers > 0
        annotations: {summary: "The state of {{ $value }} other members differs from the state of {{ $labels.instance }}; its log names them"}
      # Prometheus may still reach a voter that is cut off from its peers.
      - alert: LeaseholdVoterUnreachable
        expr: leasehold_voters - leasehold_voters_reachable > 0 and leasehold_leader == 1
        for: 5m
        annotations: {summary: "The leader {{ $labels.instance }} gets no response from {{ $value }} of the voters; leasehold members names them"}
      # A stuck voter responds, but does not help to commit. Older nodes do not report stuck voters.
      - alert: LeaseholdOneFailureLeft
        expr: |
          leasehold_voters > 1 and leasehold_leader == 1
          and (leasehold_voters_reachable - leasehold_voters_stuck or leasehold_voters_reachable) <= floor(leasehold_voters / 2) + 1
        for: 5m
        annotations: {summary: "One more failure stops the cluster: only a bare majority of its {{ $value }} voters responds and stores entries; leasehold members names the others"}
      # A rolling restart moves the leadership, so restarts, which reset the counter, raise the limit from 3 to at
      # most 6. floor removes what increase extrapolates. The second line reports leaders that keep crashing. It
      # counts terms, because a crash can reset the counter before it is scraped. An empty node has term 0.
      - alert: LeaseholdLeaderChanges
        expr: |
          sum(floor(increase(leasehold_leader_changes_total[15m]))) > 3 + clamp_max(sum(resets(leasehold_leader_changes_total[15m])), 3)
          or floor(delta(max(leasehold_term > 0)[15m:1m])) > 3 and floor(delta(max(leasehold_term > 0)[1h:1m])) > 12
        annotations: {summary: "{{ $value | humanize }} leader changes in 15 minutes; check for crashes, slow disks, network problems, or a --heartbeat-timeout that is too short"}
      # On a quiet node, a single write is more than 1%. So the rule also needs three slow writes in 30 minutes.
      - alert: LeaseholdSlowDisk
        expr: |
          histogram_quantile(0.99, sum by (instance, le) (rate(leasehold_fsync_seconds_bucket[5m]))) > 0.1
          and sum by (instance) (increase(leasehold_fsync_seconds_bucket{le="+Inf"}[30m]))
            - sum by (instance) (increase(leasehold_fsync_seconds_bucket{le="0.1"}[30m])) >= 3
        for: 1m
        annotations: {summary: "More than 1% of the disk writes on {{ $labels.instance }} take longer than 100 ms"}
      - alert: LeaseholdBehind
        expr: leasehold_behind_entries > 10000
        for: 1m
        annotations: {summary: "{{ $labels.instance }} is {{ $value }} entries behind the leader"}
      - alert: LeaseholdStarved
        expr: rate(leasehold_clock_stalled_seconds_total[5m]) > 0.01
        annotations: {summary: "{{ $labels.instance }} gets no CPU for {{ $value | humanizePercentage }} of the time, which delays the expiry of leases"}
      # rate needs two scrapes in its range. If scrapes are rarer, or one is late or has failed, irate uses the last two.
      # Those of a node that is down would stay the last two, so the rule excludes such a node.
      - alert: LeaseholdOverloaded
        expr: |
          (rate(leasehold_overload_refusals_total[1m]) > 0 or irate(leasehold_overload_refusals_total[3m]) > 0)
          unless on (instance) max_over_time(up{job="leasehold"}[90s]) == 0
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
      # A node retries every second. A few attempts fail if a new certificate arrives before its key.
      - alert: LeaseholdReloadFailed
        expr: irate(leasehold_reload_errors_total[3m]) > 0 unless on (instance) max_over_time(up{job="leasehold"}[90s]) == 0
        for: 3m
        annotations: {summary: "{{ $labels.instance }} cannot reload its {{ $labels.file }}; see its log for the reason"}
      - alert: LeaseholdStaleWriter
        expr: sum by (call) (increase(leasehold_requests_total{code="stale_token"}[15m])) > 0
        annotations: {summary: "A write with a stale fencing token was refused; check that the writer noticed the loss of its lease"}
