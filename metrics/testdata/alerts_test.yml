# For promtool: three nodes that are well, then one trouble after the other.
rule_files: [../../deploy/alerts.yml]
evaluation_interval: 15s

tests:
  - name: nothing fires while all is well
    interval: 15s
    input_series:
      - {series: 'up{job="leasehold",instance="n1"}', values: 1x80}
      - {series: 'leasehold_leader{instance="n1"}', values: 1x80}
      - {series: 'leasehold_leader{instance="n2"}', values: 0x80}
      - {series: 'leasehold_voters{instance="n1"}', values: 3x80}
      - {series: 'leasehold_diverged_peers{instance="n1"}', values: 0x80}
      - {series: 'leasehold_voters_reachable{instance="n1"}', values: 3x80}
      - {series: 'leasehold_leader_changes_total{instance="n1"}', values: 1x80}
      - {series: 'leasehold_behind_entries{instance="n2"}', values: 9000x80}
      - {series: 'leasehold_requests_total{instance="n1",call="renew",code="ok"}', values: 0+9x80}
      - {series: 'leasehold_requests_total{instance="n1",call="put-registers",code="stale_token"}', values: 0x80}
      - {series: 'leasehold_fsync_seconds_bucket{instance="n1",le="0.1"}', values: 0+100x80}
      - {series: 'leasehold_fsync_seconds_bucket{instance="n1",le="+Inf"}', values: 0+100x80}
      - {series: 'leasehold_clock_stalled_seconds_total{instance="n1"}', values: 0x80}
      - {series: 'leasehold_overload_refusals_total{instance="n1",work="request"}', values: 5x80}
      - {series: 'process_open_fds{job="leasehold",instance="n1"}', values: 700x80}
      - {series: 'process_max_fds{job="leasehold",instance="n1"}', values: 1000x80}
      - {series: 'leasehold_certificate_expires_timestamp_seconds{instance="n1"}', values: 1296000x80}
      - {series: 'leasehold_reload_errors_total{instance="n1",file="keys"}', values: 7x80}
    promql_expr_test:
      - {expr: 'count(ALERTS) or vector(0)', eval_time: 20m, exp_samples: [{labels: '{}', value: 0}]}
  - name: each fires in its trouble
    interval: 15s
    input_series:
      - {series: 'up{job="leasehold",instance="n3"}', values: 0x80}
      - {series: 'leasehold_leader{instance="n1"}', values: 1x80}
      - {series: 'leasehold_voters{instance="n1"}', values: 3x80}
      - {series: 'leasehold_voters_reachable{instance="n1"}', values: 2x80}
      - {series: 'leasehold_diverged_peers{instance="n1"}', values: 0x79 1}
      - {series: 'leasehold_leader_changes_total{instance="n1"}', values: 0+1x80}
      - {series: 'leasehold_behind_entries{instance="n2"}', values: 10001x80}
      - {series: 'leasehold_requests_total{instance="n1",call="put-registers",code="stale_token"}', values: 0x75 1x5}
      - {series: 'leasehold_fsync_seconds_bucket{instance="n1",le="0.1"}', values: 0+98x80}
      - {series: 'leasehold_fsync_seconds_bucket{instance="n1",le="0.3"}', values: 0+100x80}
      - {series: 'leasehold_fsync_seconds_bucket{instance="n1",le="+Inf"}', values: 0+100x80}
      - {series: 'leasehold_clock_stalled_seconds_total{instance="n1"}', values: 0+1x80}
      - {series: 'leasehold_overload_refusals_total{instance="n1",work="request"}', values: 0+1x80}
      - {series: 'process_open_fds{job="leasehold",instance="n1"}', values: 801x80}
      - {series: 'process_max_fds{job="leasehold",instance="n1"}', values: 1000x80}
      - {series: 'leasehold_certificate_expires_timestamp_seconds{instance="n1"}', values: 1123200x80}
      - {series: 'leasehold_state_bytes{instance="n1"}', values: 801x80}
      - {series: 'leasehold_state_quota_bytes{instance="n1"}', values: 1000x80}
      - {series: 'leasehold_state_bytes{instance="n2"}', values: 801x80}
      - {series: 'leasehold_state_quota_bytes{instance="n2"}', values: 0x80}
      - {series: 'leasehold_state_bytes{instance="n3"}', values: 801x80}
      - {series: 'leasehold_state_quota_bytes{instance="n3"}', values: 1002x80}
      - {series: 'leasehold_reload_errors_total{instance="n1",file="keys"}', values: 0+15x80}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - {labels: '{alertname="LeaseholdNodeDown"}', value: 1}
          - {labels: '{alertname="LeaseholdStateDiverged"}', value: 1}
          - {labels: '{alertname="LeaseholdOneFailureLeft"}', value: 1}
          - {labels: '{alertname="LeaseholdLeaderChanges"}', value: 1}
          - {labels: '{alertname="LeaseholdSlowDisk"}', value: 1}
          - {labels: '{alertname="LeaseholdBehind"}', value: 1}
          - {labels: '{alertname="LeaseholdStarved"}', value: 1}
          - {labels: '{alertname="LeaseholdOverloaded"}', value: 1}
          - {labels: '{alertname="LeaseholdFileDescriptors"}', value: 1}
          - {labels: '{alertname="LeaseholdQuotaNearlyUsed"}', value: 1}
          - {labels: '{alertname="LeaseholdCertificateEnds"}', value: 1}
          - {labels: '{alertname="LeaseholdReloadFailed"}', value: 1}
          - {labels: '{alertname="LeaseholdStaleWriter"}', value: 1}
  - name: nobody leads, and no node can be asked
    interval: 15s
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 1m, exp_samples: [{labels: 'ALERTS{alertname="LeaseholdNoLeader",alertstate="firing"}', value: 1}]}
