# For promtool. "interval" is the scrape interval, unless a series has gaps ("_") between its scrapes.
# "Recorded" series have the values that real nodes reported. All other series are constructed.
rule_files: [../../../deploy/alerts.yml]
evaluation_interval: 15s

tests:
  - name: nothing fires while all is well
    interval: 15s
    input_series: &healthy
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
  - name: nothing fires while all is well, with one scrape per minute
    interval: 1m
    input_series: *healthy
    promql_expr_test:
      - {expr: 'count_over_time(ALERTS[80m])', eval_time: 80m, exp_samples: []}

  - name: each fires in its trouble
    interval: 15s
    input_series: &troubles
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
        exp_samples: &alerts
          - {labels: '{alertname="LeaseholdNodeDown"}', value: 1}
          - {labels: '{alertname="LeaseholdStateDiverged"}', value: 1}
          - {labels: '{alertname="LeaseholdVoterUnreachable"}', value: 1}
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
  - name: each fires in its trouble, with one scrape per minute
    interval: 1m
    input_series: *troubles
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 80m, exp_samples: *alerts}

  - name: nobody leads, and no node can be asked
    interval: 15s
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 1m, exp_samples: [{labels: 'ALERTS{alertname="LeaseholdNoLeader",alertstate="firing"}', value: 1}]}

  # Recorded: n5 is cut off from its four peers, but not from Prometheus.
  - name: a voter that is cut off from its peers fires an alert
    interval: 15s
    input_series:
      - {series: 'up{job="leasehold",instance="n4"}', values: 1x39}
      - {series: 'up{job="leasehold",instance="n5"}', values: 1x39}
      - {series: 'leasehold_leader{instance="n4"}', values: 1x39}
      - {series: 'leasehold_leader{instance="n5"}', values: 0x39}
      - {series: 'leasehold_voters{instance="n4"}', values: 5x39}
      - {series: 'leasehold_voters{instance="n5"}', values: 5x39}
      - {series: 'leasehold_voters_reachable{instance="n4"}', values: 5x3 4x35}
      - {series: 'leasehold_voters_reachable{instance="n5"}', values: 5x3 1x35}
      - {series: 'leasehold_behind_entries{instance="n5"}', values: 0x39}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 9m
        exp_samples: [{labels: '{alertname="LeaseholdVoterUnreachable"}', value: 1}]

  # n1 refuses ten requests per second, and n2 has one burst.
  - name: a lasting overload fires with the default scrape interval, and one burst does not
    interval: 1m
    input_series:
      - {series: 'leasehold_leader{instance="n1"}', values: 1x21}
      - {series: 'leasehold_overload_refusals_total{instance="n1",work="request"}', values: 0+600x21}
      - {series: 'leasehold_overload_refusals_total{instance="n2",work="request"}', values: 0x9 600x11}
    promql_expr_test:
      - expr: count by (alertname, instance) (count_over_time(ALERTS{alertstate="firing"}[20m]))
        eval_time: 20m15s
        exp_samples: [{labels: '{alertname="LeaseholdOverloaded",instance="n1"}', value: 1}]

  # Recorded, and continued with the last value.
  - name: two voters tolerate no failure
    interval: 15s
    input_series:
      - {series: 'leasehold_leader{instance="n1"}', values: 1x40}
      - {series: 'leasehold_voters{instance="n1"}', values: 2x40}
      - {series: 'leasehold_voters_reachable{instance="n1"}', values: 2x40}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 9m
        exp_samples: [{labels: '{alertname="LeaseholdOneFailureLeft"}', value: 1}]

  - name: a stuck voter does not count, although it responds
    interval: 15s
    input_series:
      - {series: 'leasehold_leader{instance="n1"}', values: 1x80}
      - {series: 'leasehold_voters{instance="n1"}', values: 3x80}
      - {series: 'leasehold_voters_reachable{instance="n1"}', values: 3x80}
      - {series: 'leasehold_voters_stuck{instance="n1"}', values: 0x39 1x40}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 9m
        exp_samples: []
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 19m
        exp_samples: [{labels: '{alertname="LeaseholdOneFailureLeft"}', value: 1}]

  # n1 is recorded: one of its 68 writes took longer than 100 ms. All writes of n2 take that long.
  - name: a slow disk fires, and one slow write does not
    interval: 15s
    input_series:
      - {series: 'leasehold_leader{instance="n1"}', values: 1x38}
      - {series: 'leasehold_fsync_seconds_bucket{instance="n1",le="0.1"}', values: 11x12 21 70 74x4 78x18}
      - {series: 'leasehold_fsync_seconds_bucket{instance="n1",le="0.3"}', values: 11x12 21 71 75x4 79x18}
      - {series: 'leasehold_fsync_seconds_bucket{instance="n1",le="+Inf"}', values: 11x12 21 71 75x4 79x18}
      - {series: 'leasehold_fsync_seconds_bucket{instance="n2",le="0.1"}', values: 0x38}
      - {series: 'leasehold_fsync_seconds_bucket{instance="n2",le="0.3"}', values: 0+3x38}
      - {series: 'leasehold_fsync_seconds_bucket{instance="n2",le="+Inf"}', values: 0+3x38}
    promql_expr_test:
      - expr: count by (alertname, instance) (count_over_time(ALERTS{alertstate="firing"}[10m]))
        eval_time: 9m30s
        exp_samples: [{labels: '{alertname="LeaseholdSlowDisk",instance="n2"}', value: 1}]

  # Recorded: n2 got its new certificate 2 s before the key, and n3 has a broken keys file.
  - name: a broken file fires, and a certificate that arrives before its key does not
    interval: 15s
    input_series:
      - {series: 'leasehold_leader{instance="n3"}', values: 1x30}
      - {series: 'leasehold_reload_errors_total{instance="n2",file="certificates"}', values: 0x7 3x22}
      - {series: 'leasehold_reload_errors_total{instance="n3",file="keys"}', values: 0x8 10 24 39 54 68 83 98 113 128 143 157 171 186 200 215 228 243 257 272 287 302 316}
    promql_expr_test:
      - expr: count by (alertname, instance) (count_over_time(ALERTS{alertstate="firing"}[8m]))
        eval_time: 7m30s
        exp_samples: [{labels: '{alertname="LeaseholdReloadFailed",instance="n3"}', value: 1}]

  # A new Prometheus first scrapes the leader after 20 s.
  - name: the start of Prometheus fires nothing
    interval: 5s
    input_series:
      - {series: 'leasehold_leader{instance="n1"}', values: _x4 1x20}
    promql_expr_test:
      - {expr: 'count_over_time(ALERTS{alertstate="firing"}[2m])', eval_time: 90s, exp_samples: []}

  # Each of five voters leads once, and its restart resets its counter.
  - name: a rolling restart fires nothing
    interval: 15s
    input_series:
      - {series: 'leasehold_leader{instance="n1"}', values: 1x100}
      - {series: 'leasehold_leader_changes_total{instance="n1"}', values: 1x78 0x8 1x12}
      - {series: 'leasehold_leader_changes_total{instance="n2"}', values: 0x79 1x1 0x18}
      - {series: 'leasehold_leader_changes_total{instance="n3"}', values: 0x81 1x1 0x16}
      - {series: 'leasehold_leader_changes_total{instance="n4"}', values: 0x83 1x1 0x14}
      - {series: 'leasehold_leader_changes_total{instance="n5"}', values: 0x85 1x1 0x12}
    promql_expr_test:
      - {expr: 'count_over_time(ALERTS{alertstate="firing"}[25m])', eval_time: 25m, exp_samples: []}

  - name: the start of Prometheus fires nothing, with one scrape per minute
    interval: 5s
    input_series:
      - {series: 'leasehold_leader{instance="n1"}', values: _x11 1 _x11 1}
    promql_expr_test:
      - {expr: 'count_over_time(ALERTS{alertstate="firing"}[2m])', eval_time: 2m, exp_samples: []}

  # Each node is scraped once per minute, while the other node leads.
  - name: a leader that moves between the scrapes fires nothing
    interval: 30s
    input_series:
      - {series: 'leasehold_leader{instance="n1"}', values: 1 _ 0 _ 0 _ 0 _ 1}
      - {series: 'leasehold_leader{instance="n2"}', values: _ 0 _ 0 _ 0 _ 0 _}
      - {series: 'leasehold_term{instance="n1"}', values: 2 _ 3 _ 5 _ 7 _ 8}
      - {series: 'leasehold_applied_index{instance="n1"}', values: 10 _ 12 _ 16 _ 20 _ 22}
    promql_expr_test:
      - {expr: 'count_over_time(ALERTS{alertstate="firing"}[4m30s])', eval_time: 4m30s, exp_samples: []}

  - name: elections that fail fire an alert
    interval: 1m
    input_series:
      - {series: 'leasehold_leader{instance="n1"}', values: 1 0x5}
      - {series: 'leasehold_term{instance="n1"}', values: 2+1x6}
      - {series: 'leasehold_applied_index{instance="n1"}', values: 10 12x5}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 3m
        exp_samples: [{labels: '{alertname="LeaseholdNoLeader"}', value: 1}]

  - name: a crash of all nodes just after an election fires an alert
    interval: 15s
    input_series:
      - {series: 'leasehold_leader{instance="n1"}', values: 0 1 stale}
      - {series: 'leasehold_term{instance="n1"}', values: 2 3 stale}
      - {series: 'leasehold_applied_index{instance="n1"}', values: 10 12 stale}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 90s
        exp_samples: [{labels: '{alertname="LeaseholdNoLeader"}', value: 1}]

  - name: a transfer and a rolling restart fire nothing, with one scrape per minute
    interval: 1m
    input_series:
      - {series: 'leasehold_leader{instance="n1"}', values: 1x50}
      - {series: 'leasehold_leader_changes_total{instance="n1"}', values: 0x19 1 0x3 1x25}
      - {series: 'leasehold_leader_changes_total{instance="n2"}', values: 1x20 2 0x28}
      - {series: 'leasehold_leader_changes_total{instance="n3"}', values: 0x21 1 0x27}
      - {series: 'leasehold_leader_changes_total{instance="n4"}', values: 0x22 1 0x26}
      - {series: 'leasehold_leader_changes_total{instance="n5"}', values: 0x23 1 0x25}
    promql_expr_test:
      - {expr: 'count_over_time(ALERTS{alertstate="firing"}[50m])', eval_time: 50m, exp_samples: []}

  - name: four elections without a restart fire an alert, and three do not
    interval: 1m
    input_series:
      - {series: 'leasehold_leader{instance="n1"}', values: 1x30}
      - {series: 'leasehold_leader_changes_total{instance="n1"}', values: 1x19 2 2 3x8}
      - {series: 'leasehold_leader_changes_total{instance="n2"}', values: 1x20 2x3 3x5}
    promql_expr_test:
      - {expr: 'count_over_time(ALERTS{alertstate="firing"}[24m])', eval_time: 24m, exp_samples: []}
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 25m
        exp_samples: [{labels: '{alertname="LeaseholdLeaderChanges"}', value: 1}]

  # Every three minutes, the leader crashes and restarts.
  - name: leaders that keep crashing fire an alert
    interval: 3m
    input_series:
      - {series: 'leasehold_leader{instance="n1"}', values: 1x20}
      - {series: 'leasehold_term{instance="n1"}', values: 2+1x20}
      - {series: 'leasehold_leader_changes_total{instance="n1"}', values: 1 0 0 1 0 0 1 0 0 1 0 0 1 0 0 1 0 0 1 0 0}
      - {series: 'leasehold_leader_changes_total{instance="n2"}', values: 0 1 0 0 1 0 0 1 0 0 1 0 0 1 0 0 1 0 0 1 0}
      - {series: 'leasehold_leader_changes_total{instance="n3"}', values: 0 0 1 0 0 1 0 0 1 0 0 1 0 0 1 0 0 1 0 0 1}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 45m
        exp_samples: [{labels: '{alertname="LeaseholdLeaderChanges"}', value: 1}]

  - name: leaders that crash before they are scraped fire an alert
    interval: 1m
    input_series:
      - {series: 'leasehold_leader{instance="n1"}', values: 0x5}
      - {series: 'leasehold_leader_changes_total{instance="n1"}', values: 0x5}
      - {series: 'leasehold_term{instance="n1"}', values: 2+60x5}
      - {series: 'leasehold_applied_index{instance="n1"}', values: 10+60x5}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 2m
        exp_samples: [{labels: '{alertname="LeaseholdLeaderChanges"}', value: 1}]

  - name: an empty node that is scraped first fires nothing
    interval: 1m
    input_series:
      - {series: 'leasehold_leader{instance="n1"}', values: _ 1x4}
      - {series: 'leasehold_term{instance="n1"}', values: _ 40x4}
      - {series: 'leasehold_term{instance="n2"}', values: 0 40x4}
    promql_expr_test:
      - {expr: 'count_over_time(ALERTS{alertstate="firing"}[5m])', eval_time: 5m, exp_samples: []}

  # n1 writes every ten minutes, and n2 writes once.
  - name: a slow disk that is rarely written fires, and a single slow write does not
    interval: 1m
    input_series:
      - {series: 'leasehold_leader{instance="n1"}', values: 1x39}
      - {series: 'leasehold_fsync_seconds_bucket{instance="n1",le="0.1"}', values: 0x39}
      - {series: 'leasehold_fsync_seconds_bucket{instance="n1",le="+Inf"}', values: 0x9 1x9 2x9 3x9}
      - {series: 'leasehold_fsync_seconds_bucket{instance="n1",le="0.3"}', values: 0x9 1x9 2x9 3x9}
      - {series: 'leasehold_fsync_seconds_bucket{instance="n2",le="0.1"}', values: 0x39}
      - {series: 'leasehold_fsync_seconds_bucket{instance="n2",le="0.3"}', values: 0x9 1x29}
      - {series: 'leasehold_fsync_seconds_bucket{instance="n2",le="+Inf"}', values: 0x9 1x29}
    promql_expr_test:
      - {expr: 'count_over_time(ALERTS{alertstate="firing"}[29m])', eval_time: 29m, exp_samples: []}
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 32m
        exp_samples: [{labels: '{alertname="LeaseholdSlowDisk",instance="n1"}', value: 1}]

  - name: a disk that is slow for half a minute fires an alert
    interval: 15s
    input_series:
      - {series: 'leasehold_leader{instance="n1"}', values: 1x40}
      - {series: 'leasehold_fsync_seconds_bucket{instance="n1",le="0.1"}', values: 0+50x20 1000 1000+50x18}
      - {series: 'leasehold_fsync_seconds_bucket{instance="n1",le="0.3"}', values: 0+50x40}
      - {series: 'leasehold_fsync_seconds_bucket{instance="n1",le="+Inf"}', values: 0+50x40}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 7m
        exp_samples: [{labels: '{alertname="LeaseholdSlowDisk",instance="n1"}', value: 1}]

  - name: an overload and a broken file fire although some scrapes fail
    interval: 1m
    input_series:
      - {series: 'leasehold_leader{instance="n1"}', values: 1x9}
      - {series: 'leasehold_overload_refusals_total{instance="n1",work="request"}', values: 0 600 stale 1800 2400 stale 3600 4200}
      - {series: 'leasehold_reload_errors_total{instance="n1",file="keys"}', values: 0 60 stale 180 240 stale 360 420}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 6m30s
        exp_samples:
          - {labels: '{alertname="LeaseholdOverloaded",instance="n1"}', value: 1}
          - {labels: '{alertname="LeaseholdReloadFailed",instance="n1"}', value: 1}

  - name: the last troubles of a node that has stopped fire nothing
    interval: 15s
    input_series:
      - {series: 'up{job="leasehold",instance="n1"}', values: 1x4 0x20}
      - {series: 'leasehold_reload_errors_total{instance="n1",file="keys"}', values: 0+15x4 stale}
      - {series: 'leasehold_overload_refusals_total{instance="n1",work="request"}', values: 0x3 1 stale}
    promql_expr_test:
      - {expr: 'count_over_time(ALERTS{alertname=~".*(Overloaded|ReloadFailed)",alertstate="firing"}[6m])', eval_time: 6m, exp_samples: []}

  - name: short troubles that span a scrape fire nothing
    interval: 1m
    input_series:
      - {series: 'leasehold_leader{instance="n1"}', values: 1x15}
      - {series: 'up{job="leasehold",instance="n2"}', values: 1x4 0 1x9}
      - {series: 'leasehold_voters{instance="n1"}', values: 3x15}
      - {series: 'leasehold_voters_reachable{instance="n1"}', values: 3x4 2 2 3x8}
      - {series: 'leasehold_behind_entries{instance="n2"}', values: 0x5 20000 0x8}
      - {series: 'leasehold_overload_refusals_total{instance="n1",work="request"}', values: 0x4 300 600x9}
      - {series: 'leasehold_reload_errors_total{instance="n1",file="certificates"}', values: 0x4 1 3x9}
    promql_expr_test:
      - {expr: 'count_over_time(ALERTS{alertstate="firing"}[15m])', eval_time: 15m, exp_samples: []}
