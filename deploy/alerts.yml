# Alerts for Prometheus: name this file under `rule_files`, and let it scrape `/metrics` of each node.
# What each means and what to do is in docs/operate/overload.md#machine-faults and
# docs/operate/backup-and-recovery.md#disaster-recovery.
groups:
  - name: banyan
    rules:
      - alert: BanyanStatesDiffer
        expr: banyan_states_differing > 0
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.instance }}: the replicated state differs between nodes: run `banyan node rebuild` on the node that logs it"
      - alert: BanyanNodeIsDown
        # Any target that has been a node within the last week, whatever its job is called.
        expr: up == 0 and on (job, instance) last_over_time(banyan_leader[7d])
        for: 1m
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.instance }}: the node does not answer scrapes: check its process and its network"
      - alert: BanyanClusterLacksNodes
        # The view of the other nodes: it needs no target for the dead one, and also shows one that is cut off from them.
        expr: max by (job) (banyan_nodes_down) > 0
        for: 5m
        labels: { severity: page }
        annotations:
          summary: "{{ $value }} node(s) of the cluster are dead: `banyan node status` names them"
      - alert: BanyanShardWithoutMajority
        expr: banyan_shards_without_majority > 0
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.instance }}: a shard has no quorum, so its calls can't be taken over: start its nodes"
      - alert: BanyanAddressDoesNotMove
        expr: banyan_hook_failing{action="add"} > 0
        for: 30s
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.instance }}: the hook of home {{ $labels.home }} fails: see `banyan get homes`"
      - alert: BanyanAddressIsClaimed
        expr: banyan_address_claimed > 0
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.instance }}: another machine, {{ $labels.by }}, claims the virtual IP {{ $labels.address }}; see banyan node status"
      - alert: BanyanHookFailed
        # Also a `del`, and an `add` whose retry has succeeded.
        expr: increase(banyan_hook_failures_total[10m]) > 0
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance }}: a run of the hook of home {{ $labels.home }} has failed: see the log"
      - alert: BanyanLacks
        expr: banyan_supply_level >= 2
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.instance }}: rejects new calls, out of {{ $labels.of }}: free some, or raise its limit"
      - alert: BanyanOverloaded
        expr: rate(banyan_invites_shed_total{reason=~"busy|late|backlog|calls|setup"}[2m]) > 0
        for: 3m
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.instance }} rejects new calls ({{ $labels.reason }}): spread its calls over more nodes, or see [overload] in its node file"
      - alert: BanyanRelayIsFull
        expr: increase(banyan_invites_shed_total{reason="media"}[5m]) > 0
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.instance }} rejects new calls, because its media relay is full: give it more CPU, or spread its calls over more nodes"
      - alert: BanyanRelayIsNearlyFull
        expr: avg_over_time(banyan_relay_load_percent[5m]) >= 75
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance }}: the load of its {{ $labels.threads }} threads is above 75 %: give it more CPU, or spread its calls over more nodes"
      - alert: BanyanMediaPortsAreUsedUp
        # A call takes two pairs.
        expr: min_over_time(banyan_home_port_pairs_free[5m]) < 2
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.instance }}: home {{ $labels.home }} has no ports for new calls: widen its media_ports, or media.ports for a node's own address"
      - alert: BanyanMediaPortsRunLow
        expr: banyan_home_port_pairs_free / banyan_home_port_pairs < 0.2
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance }}: 80 % of the ports of home {{ $labels.home }} are in use: widen its media_ports, or media.ports for a node's own address"
      - alert: BanyanRunsLow
        expr: banyan_supply_level >= 1
        for: 1m
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance }}: low on {{ $labels.of }}: free some, or raise its limit"
      - alert: BanyanDiskFillsUp
        expr: predict_linear(banyan_supply_free{of="disk"}[6h], 4 * 86400) < 0
        for: 1h
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance }}: the disk will be full within four days: free space, or keep fewer records"
      - alert: BanyanDiskIsSlow
        expr: histogram_quantile(0.99, rate(banyan_log_sync_seconds_bucket[5m])) > 0.1
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance }}: the 99th percentile of Raft log writes is above 0.1 s: use a faster disk"
      - alert: BanyanDetectIsTooShort
        expr: banyan_detect_needed_milliseconds > 0
        for: 1m
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance }}: the round trip to other nodes needs cluster.detect of {{ $value }} ms"
      - alert: BanyanStoodStill
        expr: increase(banyan_stood_still_total[10m]) > 0
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance }}: the process stalled for seconds: check for swapping or a paused VM"
      - alert: BanyanNodeCannotCarryCalls
        expr: banyan_health{of=~"interface|reachability"} == 2
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.instance }}: a network for SIP and media does not work; see banyan node status"
      - alert: BanyanNodeNeedsAttention
        expr: banyan_health{of=~"interface|reachability|clock|address|hook"} == 1
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance }} has a problem with its {{ $labels.of }}; see banyan node status"
      - alert: BanyanClockJumped
        expr: increase(banyan_clock_jumps_total[10m]) > 0
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance }}: the system clock jumped by seconds: check its time servers"
      - alert: BanyanClocksDiffer
        expr: banyan_clocks_differ == 1
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance }}: the nodes' clocks differ; see banyan node status"
      - alert: BanyanRecordingNeedsAttention
        expr: banyan_health{of="recording"} > 0
        for: 2m
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.instance }}: recordings don't reach their storage, or the spool is filling; see banyan node status"
      - alert: BanyanRecordingLosesAudio
        expr: increase(banyan_recording_lost_milliseconds_total[10m]) > 0
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.instance }}: recorded audio could not be spooled, and is lost; see banyan node status"
      - alert: BanyanRetentionFails
        expr: banyan_recording_retention_failures > 0
        for: 1h
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance }}: old recordings can't be deleted; the log names the first"
      - alert: BanyanSiprecRecordersFail
        # Also where a fallback has taken the call.
        expr: sum by (reason) (increase(banyan_siprec_failures_total[10m])) > 0
        labels: { severity: ticket }
        annotations:
          summary: "SIPREC recorders fail ({{ $labels.reason }}): the CDRs have the event siprec-failed"
      - alert: BanyanBotsFail
        expr: sum(increase(banyan_bot_failures_total[10m])) > 3
        labels: { severity: ticket }
        annotations:
          summary: "voice bots fail: banyan_bot_failures_total has the reasons, and the log has the calls"
      - alert: BanyanListenersLoseAudio
        expr: sum(increase(banyan_listener_failures_total[10m])) > 3 or sum(increase(banyan_listener_stalls_total[10m])) > 3
        labels: { severity: ticket }
        annotations:
          summary: "listen-only streams fail or stall: the CDRs have the event stream-failed or stream-stalled"
      - alert: BanyanTranscodingLimitIsNear
        expr: banyan_transcoded_calls / banyan_transcoded_calls_limit >= 0.9
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance }}: 90 % of media.transcoded_calls are in use: raise it, or add a node"
      - alert: BanyanTranscodingRefusesCalls
        expr: increase(banyan_refused_calls_total{reason="media.transcoded_calls"}[10m]) > 0
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.instance }} refuses calls that need G.722 or Opus: raise media.transcoded_calls, or add a node"
      - alert: BanyanIsSilent
        expr: banyan_lease == 0
        for: 30s
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.instance }}: no quorum, a majority of the nodes is unreachable; see banyan node status"
      - alert: BanyanGatewayFails
        # By attempt, so also where another gateway completes the calls.
        expr: |
          sum by (gateway) (increase(banyan_gateway_attempts_total{result="failed"}[10m]))
            > 0.3 * sum by (gateway) (increase(banyan_gateway_attempts_total[10m]))
          and sum by (gateway) (increase(banyan_gateway_attempts_total[10m])) > 20
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.gateway }}: over 30 % of its attempts failed in the last ten minutes"
      - alert: BanyanGatewayAnswersLittle
        # Also finds a carrier that hides its failures behind 404, 480 or ringing.
        expr: |
          sum by (gateway) (increase(banyan_gateway_attempts_total{result!="answered"}[30m]))
            > 0.8 * sum by (gateway) (increase(banyan_gateway_attempts_total[30m]))
          and sum by (gateway) (increase(banyan_gateway_attempts_total[30m])) > 50
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.gateway }}: its ASR is below 20 %"
      - alert: BanyanGatewayIsSlow
        expr: |
          sum by (gateway) (increase(banyan_gateway_attempt_delay_seconds_sum[30m]))
            > 8 * sum by (gateway) (increase(banyan_gateway_attempt_delay_seconds_count[30m]))
          and sum by (gateway) (increase(banyan_gateway_attempt_delay_seconds_count[30m])) > 20
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.gateway }}: its mean PDD is above 8 s"
      - alert: BanyanGatewayIsDemoted
        # It lasts through the retries between two demotions.
        expr: max by (gateway) (max_over_time(banyan_gateway_demoted[10m])) == 1
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.gateway }} is tried last: `banyan describe gateway {{ $labels.gateway }}` says why"
      - alert: BanyanGatewaySoundsPoor
        expr: |
          sum by (gateway) (increase(banyan_gateway_rtp_mos_sum[30m]))
            < 3.6 * sum by (gateway) (increase(banyan_gateway_rtp_mos_count[30m]))
          and sum by (gateway) (increase(banyan_gateway_rtp_mos_count[30m])) > 20
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.gateway }}: its audio is poor (MOS below 3.6)"
      - alert: BanyanLimitIsNear
        expr: max by (trunk, gateway, tenant) (banyan_limit_used{limit="concurrent"} / banyan_limit) >= 0.9
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.trunk }}{{ $labels.gateway }}{{ $labels.tenant }}: 90 % of its limit on concurrent calls is in use"
      - alert: BanyanCertificateEnds
        # A short-lived certificate is overdue with a sixth of its lifetime left.
        expr: >-
          banyan_certificate_end_seconds - time() < 7 * 86400
          unless banyan_certificate_end_seconds - time() > (banyan_certificate_end_seconds - banyan_certificate_start_seconds) / 6
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.instance }}: its certificate expires within a week: see `banyan get certificates`"
      - alert: BanyanCertificateIsInterim
        expr: banyan_certificate_interim == 1
        for: 15m
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.instance }}: it presents a self-signed certificate: `banyan get certificates` says why"
      - alert: BanyanClientCertificateEnds
        expr: banyan_client_certificate_end_seconds - time() < 7 * 86400
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance }}: the client certificate {{ $labels.name }} expires within a week"
      - alert: BanyanClusterCertificateExpires
        expr: banyan_certificate_expiry_seconds{setting=~"cluster.+"} - time() < 30 * 86400
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.instance }}: {{ $labels.setting }} expires within 30 days, and then nodes can't connect"
      - alert: BanyanPeerCaExpires
        expr: banyan_certificate_expiry_seconds{setting=~"sip.tls.ca|sip.tls.client_ca|sip.tls.acme.ca|sip.stir.authorities|sip.stir.crl_authorities"} - time() < 7 * 86400
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance }}: a CA in {{ $labels.setting }} expires within a week"
      - alert: BanyanResourceCertificateExpires
        expr: banyan_certificate_expiry_seconds{setting=~"sink[.].+|stir.certificate_url"} - time() < 7 * 86400
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance }}: {{ $labels.setting }} expires within a week"
      - alert: BanyanSecretsUnreadable
        expr: banyan_secrets_unreadable > 0
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.instance }}: it can't decrypt stored passwords or second factors: `banyan node status` names them"
      - alert: BanyanSecretsDiffer
        expr: banyan_secrets_differing > 0
        for: 1m
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.instance }}: another node has a different cluster secret: `banyan node status` names it"
      - alert: BanyanCertificateIsNotRenewed
        expr: max(banyan_certificate_orders_failing) > 2
        for: 1h
        labels: { severity: ticket }
        annotations:
          summary: "ordering a certificate from the CA fails: see `banyan get certificates`"
      - alert: BanyanSinkIsBehind
        # A record of ten minutes ago still waits. Some always do while calls end, since progress is committed once a second.
        expr: banyan_sink_delivered_seq < banyan_sink_delivered_seq offset 10m + banyan_sink_behind offset 10m
        labels: { severity: ticket }
        annotations:
          summary: "call detail records wait for {{ $labels.sink }}: `banyan describe sink {{ $labels.sink }}` says why"
      - alert: BanyanSinkFails
        # Also while no call ends.
        expr: max by (sink) (banyan_sink_failing) == 1
        for: 10m
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.sink }} takes no call detail records: `banyan describe sink {{ $labels.sink }}` says why"
      - alert: BanyanCallersWaitForNobody
        expr: max by (target) (banyan_unattended_target) == 1
        for: 1m
        labels: { severity: ticket }
        annotations:
          summary: "callers wait for {{ $labels.target }}, and nobody can answer: see `banyan member list`"
      - alert: BanyanFlowIsBroken
        expr: max by (flow) (banyan_flow_broken) == 1
        labels: { severity: ticket }
        annotations:
          summary: "callers of flow {{ $labels.flow }} reach an invalid step: the console marks it"
      - alert: BanyanExtensionIsAnEmergencyNumber
        expr: max by (trunk) (banyan_extension_conflict) == 1
        labels: { severity: ticket }
        annotations:
          summary: "an extension of {{ $labels.trunk }} is also an emergency number: `banyan doctor TRUNK` names it"
      - alert: BanyanTenantSpendsUnusually
        expr: max by (tenant) (banyan_tenant_alert{alert="unusual-spending"}) == 1
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.tenant }} spends far more than usual: `banyan usage --tenant {{ $labels.tenant }} --by destination --since 1h`"
      - alert: BanyanCallHadNoPrice
        expr: max by (trunk) (banyan_unpriced_call_alert) == 1
        labels: { severity: ticket }
        annotations:
          summary: "a call of {{ $labels.trunk }} to a carrier had no price: add a rate to its tariff, or set refuse_unrated"
      - alert: BanyanTenantBalanceIsLow
        expr: max by (tenant) (banyan_tenant_alert{alert="low-balance"}) == 1
        labels: { severity: ticket }
        annotations:
          summary: "the balance of {{ $labels.tenant }} is low: `banyan get balance {{ $labels.tenant }}`"
