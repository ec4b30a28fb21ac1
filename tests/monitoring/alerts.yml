# What each alert needs before it fires, for `promtool test rules`; `cargo xtask prove --only alerts` runs it.
rule_files: [../../deploy/alerts.yml]
evaluation_interval: 1m

tests:
  # Of 4 attempts a minute `bad` fails two, `good` none, and `mute` rejects all. `good` takes 9 s to ring, `bad` 2 s.
  - interval: 1m
    input_series:
      - { series: 'banyan_gateway_attempts_total{gateway="bad",result="answered",instance="a"}', values: '0+2x30' }
      - { series: 'banyan_gateway_attempts_total{gateway="bad",result="failed",instance="a"}', values: '0+1x30' }
      - { series: 'banyan_gateway_attempts_total{gateway="bad",result="failed",instance="b"}', values: '0+1x30' }
      - { series: 'banyan_gateway_attempts_total{gateway="good",result="answered",instance="a"}', values: '0+4x30' }
      - { series: 'banyan_gateway_attempts_total{gateway="mute",result="rejected",instance="a"}', values: '0+4x30' }
      # Three attempts, all of which failed, say nothing yet.
      - { series: 'banyan_gateway_attempts_total{gateway="new",result="failed",instance="a"}', values: '0 1 2 3x27' }
      - { series: 'banyan_gateway_attempt_delay_seconds_sum{gateway="good"}', values: '0+36x30' }
      - { series: 'banyan_gateway_attempt_delay_seconds_count{gateway="good"}', values: '0+4x30' }
      - { series: 'banyan_gateway_attempt_delay_seconds_sum{gateway="bad"}', values: '0+4x30' }
      - { series: 'banyan_gateway_attempt_delay_seconds_count{gateway="bad"}', values: '0+2x30' }
      - { series: 'banyan_gateway_demoted{gateway="bad",instance="a"}', values: '0x11 1x5 0x14' }
      - { series: 'banyan_gateway_demoted{gateway="good",instance="a"}', values: '0x30' }
    alert_rule_test:
      - eval_time: 20m
        alertname: BanyanGatewayFails
        exp_alerts:
          - exp_labels: { severity: page, gateway: bad }
            exp_annotations:
              summary: "bad: over 30 % of its attempts failed in the last ten minutes"
      - eval_time: 20m
        alertname: BanyanGatewayAnswersLittle
        exp_alerts:
          - exp_labels: { severity: ticket, gateway: mute }
            exp_annotations: { summary: "mute: its ASR is below 20 %" }
      - eval_time: 20m
        alertname: BanyanGatewayIsSlow
        exp_alerts:
          - exp_labels: { severity: ticket, gateway: good }
            exp_annotations: { summary: "good: its mean PDD is above 8 s" }
      - eval_time: 20m
        alertname: BanyanGatewayIsDemoted
        exp_alerts:
          - exp_labels: { severity: ticket, gateway: bad }
            exp_annotations: { summary: "bad is tried last: `banyan describe gateway bad` says why" }

  # The `add` of `a` fails from the third minute on. The one `del` of `b` that fails pages nobody.
  - interval: 1m
    input_series:
      - { series: 'banyan_hook_failing{instance="one",home="a",action="add"}', values: '0 0 1x30' }
      - { series: 'banyan_hook_failing{instance="one",home="b",action="del"}', values: '0 0 1x30' }
      - { series: 'banyan_hook_failures_total{instance="one",home="b"}', values: '0 0 1x30' }
    alert_rule_test:
      - { eval_time: 2m, alertname: BanyanAddressDoesNotMove, exp_alerts: [] }
      - eval_time: 3m
        alertname: BanyanAddressDoesNotMove
        exp_alerts:
          - exp_labels: { severity: page, instance: one, home: a, action: add }
            exp_annotations:
              summary: "one: the hook of home a fails: see `banyan get homes`"
      - eval_time: 3m
        alertname: BanyanHookFailed
        exp_alerts:
          - exp_labels: { severity: ticket, instance: one, home: b }
            exp_annotations:
              summary: "one: a run of the hook of home b has failed: see the log"
      - { eval_time: 20m, alertname: BanyanHookFailed, exp_alerts: [] }

  - interval: 1m
    input_series:
      - { series: 'banyan_address_claimed{instance="one",address="192.0.2.10",by="02:00:00:00:00:07"}', values: '_ 1 stale' }
    alert_rule_test:
      - eval_time: 1m
        alertname: BanyanAddressIsClaimed
        exp_alerts:
          - exp_labels: { severity: page, instance: one, address: 192.0.2.10, by: "02:00:00:00:00:07" }
            exp_annotations:
              summary: "one: another machine, 02:00:00:00:00:07, claims the virtual IP 192.0.2.10; see banyan node status"
      - { eval_time: 3m, alertname: BanyanAddressIsClaimed, exp_alerts: [] }

  # A score of 3.0 and one of 4.2, for two calls a minute each.
  - interval: 1m
    input_series:
      - { series: 'banyan_gateway_rtp_mos_sum{gateway="hoarse"}', values: '0+6x60' }
      - { series: 'banyan_gateway_rtp_mos_count{gateway="hoarse"}', values: '0+2x60' }
      - { series: 'banyan_gateway_rtp_mos_sum{gateway="clear"}', values: '0+8.4x60' }
      - { series: 'banyan_gateway_rtp_mos_count{gateway="clear"}', values: '0+2x60' }
    alert_rule_test:
      - eval_time: 45m
        alertname: BanyanGatewaySoundsPoor
        exp_alerts:
          - exp_labels: { severity: ticket, gateway: hoarse }
            exp_annotations:
              summary: "hoarse: its audio is poor (MOS below 3.6)"

  # 27 of 30 concurrent calls for more than five minutes; a full minute's rate is no reason.
  - interval: 1m
    input_series:
      - { series: 'banyan_limit_used{trunk="office",limit="concurrent",instance="a"}', values: '27x20' }
      - { series: 'banyan_limit{trunk="office",limit="concurrent",instance="a"}', values: '30x20' }
      - { series: 'banyan_limit_used{trunk="shop",limit="per_minute",instance="a"}', values: '30x20' }
      - { series: 'banyan_limit{trunk="shop",limit="per_minute",instance="a"}', values: '30x20' }
    alert_rule_test:
      - { eval_time: 4m, alertname: BanyanLimitIsNear, exp_alerts: [] }
      - eval_time: 6m
        alertname: BanyanLimitIsNear
        exp_alerts:
          - exp_labels: { severity: ticket, trunk: office }
            exp_annotations:
              summary: "office: 90 % of its limit on concurrent calls is in use"

  # A certificate for six hours, an interim one, and a client certificate for seven days and ten minutes.
  - interval: 1m
    input_series:
      - { series: 'banyan_certificate_start_seconds{instance="a"}', values: '0x320' }
      - { series: 'banyan_certificate_end_seconds{instance="a"}', values: '21600x320' }
      - { series: 'banyan_certificate_interim{instance="a"}', values: '1x5 0x30' }
      - { series: 'banyan_certificate_interim{instance="b"}', values: '1x30' }
      - { series: 'banyan_client_certificate_end_seconds{instance="a",name="carrier"}', values: '605400x30' }
    alert_rule_test:
      - { eval_time: 299m, alertname: BanyanCertificateEnds, exp_alerts: [] }
      - eval_time: 301m
        alertname: BanyanCertificateEnds
        exp_alerts:
          - exp_labels: { severity: page, instance: a }
            exp_annotations:
              summary: "a: its certificate expires within a week: see `banyan get certificates`"
      - eval_time: 16m
        alertname: BanyanCertificateIsInterim
        exp_alerts:
          - exp_labels: { severity: page, instance: b }
            exp_annotations:
              summary: "b: it presents a self-signed certificate: `banyan get certificates` says why"
      - { eval_time: 10m, alertname: BanyanClientCertificateEnds, exp_alerts: [] }
      - eval_time: 11m
        alertname: BanyanClientCertificateEnds
        exp_alerts:
          - exp_labels: { severity: ticket, instance: a, name: carrier }
            exp_annotations:
              summary: "a: the client certificate carrier expires within a week"

  # The cluster's CA is valid for 30 days and ten minutes, and a CA of SIP clients for seven days and ten minutes.
  - interval: 1m
    input_series:
      - { series: 'banyan_certificate_expiry_seconds{instance="a",setting="cluster.ca"}', values: '2592600x30' }
      - { series: 'banyan_certificate_expiry_seconds{instance="a",setting="sip.tls.client_ca"}', values: '605400x30' }
    alert_rule_test:
      - { eval_time: 10m, alertname: BanyanClusterCertificateExpires, exp_alerts: [] }
      - eval_time: 11m
        alertname: BanyanClusterCertificateExpires
        exp_alerts:
          - exp_labels: { severity: page, instance: a, setting: cluster.ca }
            exp_annotations:
              summary: "a: cluster.ca expires within 30 days, and then nodes can't connect"
      - { eval_time: 10m, alertname: BanyanPeerCaExpires, exp_alerts: [] }
      - eval_time: 11m
        alertname: BanyanPeerCaExpires
        exp_alerts:
          - exp_labels: { severity: ticket, instance: a, setting: sip.tls.client_ca }
            exp_annotations:
              summary: "a: a CA in sip.tls.client_ca expires within a week"

  - interval: 1m
    input_series:
      - { series: 'banyan_secrets_unreadable{instance="a"}', values: '0x5 2x20' }
      - { series: 'banyan_secrets_differing{instance="a"}', values: '0x5 1x20' }
    alert_rule_test:
      - { eval_time: 6m, alertname: BanyanSecretsDiffer, exp_alerts: [] }
      - eval_time: 8m
        alertname: BanyanSecretsDiffer
        exp_alerts:
          - exp_labels: { severity: page, instance: a }
            exp_annotations:
              summary: "a: another node has a different cluster secret: `banyan node status` names it"
      - { eval_time: 5m, alertname: BanyanSecretsUnreadable, exp_alerts: [] }
      - eval_time: 6m
        alertname: BanyanSecretsUnreadable
        exp_alerts:
          - exp_labels: { severity: page, instance: a }
            exp_annotations:
              summary: "a: it can't decrypt stored passwords or second factors: `banyan node status` names them"

  # Prometheus' clock begins at 0: this certificate ends after seven days and ten minutes. Three orders for its successor fail.
  - interval: 1m
    input_series:
      - { series: 'banyan_certificate_end_seconds{instance="a"}', values: '605400x100' }
      - { series: 'banyan_certificate_orders_failing{instance="a"}', values: '2x20 3x80' }
      - { series: 'banyan_certificate_orders_failing{instance="b"}', values: '2x20 3x80' }
    alert_rule_test:
      - { eval_time: 10m, alertname: BanyanCertificateEnds, exp_alerts: [] }
      - eval_time: 11m
        alertname: BanyanCertificateEnds
        exp_alerts:
          - exp_labels: { severity: page, instance: a }
            exp_annotations:
              summary: "a: its certificate expires within a week: see `banyan get certificates`"
      - { eval_time: 80m, alertname: BanyanCertificateIsNotRenewed, exp_alerts: [] }
      - eval_time: 82m
        alertname: BanyanCertificateIsNotRenewed
        exp_alerts:
          - exp_labels: { severity: ticket }
            exp_annotations:
              summary: "ordering a certificate from the CA fails: see `banyan get certificates`"

  - interval: 1m
    input_series:
      - { series: 'banyan_states_differing{instance="a"}', values: '0 0 1 1' }
      - { series: 'banyan_supply_level{instance="a",of="disk"}', values: '0 1 1 2' }
      - { series: 'banyan_lease{instance="a"}', values: '1 1 0 0' }
    alert_rule_test:
      - { eval_time: 1m, alertname: BanyanStatesDiffer, exp_alerts: [] }
      - eval_time: 2m
        alertname: BanyanStatesDiffer
        exp_alerts:
          - exp_labels: { severity: page, instance: a }
            exp_annotations: { summary: "a: the replicated state differs between nodes: run `banyan node rebuild` on the node that logs it" }
      - { eval_time: 2m, alertname: BanyanLacks, exp_alerts: [] }
      - eval_time: 3m
        alertname: BanyanLacks
        exp_alerts:
          - exp_labels: { severity: page, instance: a, of: disk }
            exp_annotations: { summary: "a: rejects new calls, out of disk: free some, or raise its limit" }
      - { eval_time: 2m, alertname: BanyanIsSilent, exp_alerts: [] }
      - eval_time: 3m
        alertname: BanyanIsSilent
        exp_alerts:
          - exp_labels: { severity: page, instance: a }
            exp_annotations: { summary: "a: no quorum, a majority of the nodes is unreachable; see banyan node status" }

  # Node b stops after five minutes; the exporter that is down was never a node.
  - interval: 1m
    input_series:
      - { series: 'up{job="sbc",instance="a"}', values: '1x20' }
      - { series: 'up{job="sbc",instance="b"}', values: '1x5 0x14' }
      - { series: 'up{job="other",instance="c"}', values: '0x20' }
      - { series: 'banyan_leader{job="sbc",instance="a"}', values: '1x20' }
      - { series: 'banyan_leader{job="sbc",instance="b"}', values: '0x5' }
    alert_rule_test:
      - eval_time: 19m
        alertname: BanyanNodeIsDown
        exp_alerts:
          - exp_labels: { severity: page, job: sbc, instance: b }
            exp_annotations:
              summary: "b: the node does not answer scrapes: check its process and its network"

  # 1,200 calls a minute: `well` is always a second behind, `stuck` takes nothing.
  - interval: 1m
    input_series:
      - { series: 'banyan_sink_delivered_seq{sink="well"}', values: '0+1200x20' }
      - { series: 'banyan_sink_behind{sink="well"}', values: '20x20' }
      - { series: 'banyan_sink_delivered_seq{sink="stuck"}', values: '0x20' }
      - { series: 'banyan_sink_behind{sink="stuck"}', values: '20+1200x20' }
    alert_rule_test:
      - eval_time: 15m
        alertname: BanyanSinkIsBehind
        exp_alerts:
          - exp_labels: { severity: ticket, sink: stuck }
            exp_annotations:
              summary: "call detail records wait for stuck: `banyan describe sink stuck` says why"

  # From minute 2 on a node is dead and has no target. `gone` fails for good, `back` for five minutes.
  - interval: 1m
    input_series:
      - { series: 'banyan_nodes_down{job="sbc",instance="a"}', values: '0 0 1x18' }
      - { series: 'banyan_nodes_down{job="sbc",instance="b"}', values: '0 0 1x18' }
      - { series: 'banyan_sink_failing{sink="gone",instance="a"}', values: '0 0 1x18' }
      - { series: 'banyan_sink_failing{sink="gone",instance="b"}', values: '0 0 1x18' }
      - { series: 'banyan_sink_failing{sink="back",instance="a"}', values: '0x9 1x4 0x5' }
    alert_rule_test:
      - { eval_time: 6m, alertname: BanyanClusterLacksNodes, exp_alerts: [] }
      - eval_time: 7m
        alertname: BanyanClusterLacksNodes
        exp_alerts:
          - exp_labels: { severity: page, job: sbc }
            exp_annotations:
              summary: "1 node(s) of the cluster are dead: `banyan node status` names them"
      - eval_time: 14m
        alertname: BanyanSinkFails
        exp_alerts:
          - exp_labels: { severity: ticket, sink: gone }
            exp_annotations:
              summary: "gone takes no call detail records: `banyan describe sink gone` says why"

  # Every node has the metric, and the cluster gets one alert.
  - interval: 1m
    input_series:
      - { series: 'banyan_tenant_alert{tenant="shop",alert="unusual-spending",instance="a"}', values: '1x3' }
      - { series: 'banyan_tenant_alert{tenant="shop",alert="unusual-spending",instance="b"}', values: '1x3' }
      - { series: 'banyan_tenant_alert{tenant="cafe",alert="low-balance",instance="a"}', values: '1x3' }
    alert_rule_test:
      - eval_time: 2m
        alertname: BanyanTenantSpendsUnusually
        exp_alerts:
          - exp_labels: { severity: page, tenant: shop }
            exp_annotations:
              summary: "shop spends far more than usual: `banyan usage --tenant shop --by destination --since 1h`"
      - eval_time: 2m
        alertname: BanyanTenantBalanceIsLow
        exp_alerts:
          - exp_labels: { severity: ticket, tenant: cafe }
            exp_annotations:
              summary: "the balance of cafe is low: `banyan get balance cafe`"

  - interval: 1m
    input_series:
      - { series: 'banyan_unpriced_call_alert{trunk="shop",instance="a"}', values: '1x3' }
      - { series: 'banyan_unpriced_call_alert{trunk="shop",instance="b"}', values: '1x3' }
    alert_rule_test:
      - eval_time: 2m
        alertname: BanyanCallHadNoPrice
        exp_alerts:
          - exp_labels: { severity: ticket, trunk: shop }
            exp_annotations:
              summary: "a call of shop to a carrier had no price: add a rate to its tariff, or set refuse_unrated"

  - interval: 1m
    input_series:
      - { series: 'banyan_flow_broken{flow="menu",instance="a"}', values: '1x3' }
      - { series: 'banyan_flow_broken{flow="menu",instance="b"}', values: '1x3' }
    alert_rule_test:
      - eval_time: 2m
        alertname: BanyanFlowIsBroken
        exp_alerts:
          - exp_labels: { severity: ticket, flow: menu }
            exp_annotations:
              summary: "callers of flow menu reach an invalid step: the console marks it"

  - interval: 1m
    input_series:
      - { series: 'banyan_extension_conflict{trunk="shop",instance="a"}', values: '1x3' }
      - { series: 'banyan_extension_conflict{trunk="shop",instance="b"}', values: '1x3' }
    alert_rule_test:
      - eval_time: 2m
        alertname: BanyanExtensionIsAnEmergencyNumber
        exp_alerts:
          - exp_labels: { severity: ticket, trunk: shop }
            exp_annotations:
              summary: "an extension of shop is also an emergency number: `banyan doctor TRUNK` names it"

  # Neither a short burst nor a drain is an overload.
  - interval: 30s
    input_series:
      - { series: 'banyan_invites_shed_total{reason="late",instance="a"}', values: '0+5x10' }
      - { series: 'banyan_invites_shed_total{reason="busy",instance="a"}', values: '0 9x9' }
      - { series: 'banyan_invites_shed_total{reason="stopping",instance="b"}', values: '0+5x10' }
    alert_rule_test:
      - eval_time: 5m
        alertname: BanyanOverloaded
        exp_alerts:
          - exp_labels: { severity: page, instance: a, reason: late }
            exp_annotations:
              summary: "a rejects new calls (late): spread its calls over more nodes, or see [overload] in its node file"

  # The storage of `one` fails from the third minute on, and its spool is full in the fifth. That of `two` fails for a minute.
  - interval: 1m
    input_series:
      - { series: 'banyan_health{instance="one",of="recording"}', values: '0 0 1x90' }
      - { series: 'banyan_health{instance="two",of="recording"}', values: '0 0 1 0x89' }
      - { series: 'banyan_recording_lost_milliseconds_total{instance="one"}', values: '0x4 400x87' }
      - { series: 'banyan_recording_lost_milliseconds_total{instance="two"}', values: '0x92' }
      - { series: 'banyan_recording_retention_failures{instance="one"}', values: '0 0 2x90' }
      - { series: 'banyan_recording_retention_failures{instance="two"}', values: '0 0 2x30 0x59' }
    alert_rule_test:
      - { eval_time: 3m, alertname: BanyanRecordingNeedsAttention, exp_alerts: [] }
      - eval_time: 4m
        alertname: BanyanRecordingNeedsAttention
        exp_alerts:
          - exp_labels: { severity: page, instance: one, of: recording }
            exp_annotations:
              summary: "one: recordings don't reach their storage, or the spool is filling; see banyan node status"
      - eval_time: 5m
        alertname: BanyanRecordingLosesAudio
        exp_alerts:
          - exp_labels: { severity: page, instance: one }
            exp_annotations:
              summary: "one: recorded audio could not be spooled, and is lost; see banyan node status"
      - { eval_time: 20m, alertname: BanyanRecordingLosesAudio, exp_alerts: [] }
      - { eval_time: 30m, alertname: BanyanRetentionFails, exp_alerts: [] }
      - eval_time: 65m
        alertname: BanyanRetentionFails
        exp_alerts:
          - exp_labels: { severity: ticket, instance: one }
            exp_annotations: { summary: "one: old recordings can't be deleted; the log names the first" }

  # One recorder fails in the 15th minute. So do one bot and one listener. From the 30th on, a bot fails every minute; from the
  # 45th a listener stalls as often for ten minutes, and from the 75th one fails.
  - interval: 1m
    input_series:
      - { series: 'banyan_siprec_failures_total{instance="one",reason="no-answer"}', values: '0x14 1x80' }
      - { series: 'banyan_siprec_failures_total{instance="one",reason="refused"}', values: '0x95' }
      - { series: 'banyan_bot_failures_total{instance="one",reason="timeout"}', values: '0x14 1x80' }
      - { series: 'banyan_bot_failures_total{instance="two",reason="refused"}', values: '0x29 1+1x65' }
      - { series: 'banyan_listener_stalls_total{instance="one"}', values: '0x44 1+1x9 10x40' }
      - { series: 'banyan_listener_failures_total{instance="one",reason="tls"}', values: '0x14 1x59 2+1x20' }
    alert_rule_test:
      - { eval_time: 14m, alertname: BanyanSiprecRecordersFail, exp_alerts: [] }
      - eval_time: 15m
        alertname: BanyanSiprecRecordersFail
        exp_alerts:
          - exp_labels: { severity: ticket, reason: no-answer }
            exp_annotations: { summary: "SIPREC recorders fail (no-answer): the CDRs have the event siprec-failed" }
      - { eval_time: 30m, alertname: BanyanSiprecRecordersFail, exp_alerts: [] }
      - { eval_time: 16m, alertname: BanyanBotsFail, exp_alerts: [] }
      - eval_time: 35m
        alertname: BanyanBotsFail
        exp_alerts:
          - exp_labels: { severity: ticket }
            exp_annotations:
              summary: "voice bots fail: banyan_bot_failures_total has the reasons, and the log has the calls"
      - { eval_time: 16m, alertname: BanyanListenersLoseAudio, exp_alerts: [] }
      - eval_time: 50m
        alertname: BanyanListenersLoseAudio
        exp_alerts: &listeners
          - exp_labels: { severity: ticket }
            exp_annotations:
              summary: "listen-only streams fail or stall: the CDRs have the event stream-failed or stream-stalled"
      - { eval_time: 70m, alertname: BanyanListenersLoseAudio, exp_alerts: [] }
      - { eval_time: 80m, alertname: BanyanListenersLoseAudio, exp_alerts: *listeners }

  # `one` transcodes 45 of 50 calls, and refuses one in the tenth minute. `two` has 44, and refuses for another rule.
  - interval: 1m
    input_series:
      - { series: 'banyan_transcoded_calls{instance="one"}', values: '45x30' }
      - { series: 'banyan_transcoded_calls{instance="two"}', values: '44x30' }
      - { series: 'banyan_transcoded_calls_limit{instance="one"}', values: '50x30' }
      - { series: 'banyan_transcoded_calls_limit{instance="two"}', values: '50x30' }
      - { series: 'banyan_refused_calls_total{instance="one",reason="media.transcoded_calls"}', values: '0x9 1x20' }
      - { series: 'banyan_refused_calls_total{instance="two",reason="limits.concurrent"}', values: '0+1x30' }
    alert_rule_test:
      - { eval_time: 4m, alertname: BanyanTranscodingLimitIsNear, exp_alerts: [] }
      - eval_time: 6m
        alertname: BanyanTranscodingLimitIsNear
        exp_alerts:
          - exp_labels: { severity: ticket, instance: one }
            exp_annotations: { summary: "one: 90 % of media.transcoded_calls are in use: raise it, or add a node" }
      - { eval_time: 9m, alertname: BanyanTranscodingRefusesCalls, exp_alerts: [] }
      - eval_time: 10m
        alertname: BanyanTranscodingRefusesCalls
        exp_alerts:
          - exp_labels: { severity: page, instance: one, reason: media.transcoded_calls }
            exp_annotations:
              summary: "one refuses calls that need G.722 or Opus: raise media.transcoded_calls, or add a node"

  # Node a refuses calls from minute 12 on, and its virtual IP has no ports then. Node b has one peak of load.
  - interval: 1m
    input_series:
      - { series: 'banyan_invites_shed_total{reason="media",instance="a"}', values: '0x11 5+5x9' }
      - { series: 'banyan_invites_shed_total{reason="media",instance="b"}', values: '0x20' }
      - { series: 'banyan_relay_load_percent{threads="rtp",instance="a"}', values: '80x20' }
      - { series: 'banyan_relay_load_percent{threads="rtp",instance="b"}', values: '40x8 100 40x11' }
      - { series: 'banyan_home_port_pairs{home="sip",instance="a"}', values: '5000x20' }
      - { series: 'banyan_home_port_pairs_free{home="sip",instance="a"}', values: '900x11 1x9' }
      - { series: 'banyan_home_port_pairs{home="a",instance="a"}', values: '5000x20' }
      - { series: 'banyan_home_port_pairs_free{home="a",instance="a"}', values: '4900x20' }
    alert_rule_test:
      - { eval_time: 10m, alertname: BanyanRelayIsFull, exp_alerts: [] }
      - { eval_time: 10m, alertname: BanyanMediaPortsAreUsedUp, exp_alerts: [] }
      - eval_time: 10m
        alertname: BanyanRelayIsNearlyFull
        exp_alerts:
          - exp_labels: { severity: ticket, instance: a, threads: rtp }
            exp_annotations:
              summary: "a: the load of its rtp threads is above 75 %: give it more CPU, or spread its calls over more nodes"
      - eval_time: 10m
        alertname: BanyanMediaPortsRunLow
        exp_alerts:
          - exp_labels: { severity: ticket, instance: a, home: sip }
            exp_annotations:
              summary: "a: 80 % of the ports of home sip are in use: widen its media_ports, or media.ports for a node's own address"
      - eval_time: 13m
        alertname: BanyanRelayIsFull
        exp_alerts:
          - exp_labels: { severity: page, instance: a, reason: media }
            exp_annotations:
              summary: "a rejects new calls, because its media relay is full: give it more CPU, or spread its calls over more nodes"
      - eval_time: 13m
        alertname: BanyanMediaPortsAreUsedUp
        exp_alerts:
          - exp_labels: { severity: page, instance: a, home: sip }
            exp_annotations:
              summary: "a: home sip has no ports for new calls: widen its media_ports, or media.ports for a node's own address"
