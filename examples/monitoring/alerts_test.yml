# promtool test rules alerts_test.yml
rule_files: [alerts.yml]
evaluation_interval: 15s
tests:
  - interval: 15s
    input_series:
      - {series: 'kafka_controller_kafkacontroller_activecontrollercount{instance="a"}', values: '1x20'}
      - {series: 'kafka_controller_kafkacontroller_activecontrollercount{instance="b"}', values: '0x20'}
      - {series: 'kafka_controller_kafkacontroller_offlinepartitionscount{instance="a"}', values: '0x4 7x16'}
      - {series: 'kafka_controller_kafkacontroller_offlinepartitionscount{instance="b"}', values: '0x20'}
      - {series: 'quorum_size{instance="a"}', values: '3x20'}
      - {series: 'quorum_size{instance="b"}', values: '3x20'}
      - {series: 'leader_uptime{instance="b"}', values: '1x4 stale'}
      - {series: 'understudy_damage_unrepaired{instance="a"}', values: '2x60'}
      - {series: 'understudy_damage_unrepaired{instance="b"}', values: '2x8 0x52'}
      - {series: 'understudy_remote_failing_replicas{instance="a"}', values: '3x60'}
      - {series: 'understudy_remote_failing_replicas{instance="b"}', values: '3x8 0x52'}
      - {series: 'understudy_standby_lag_seconds{instance="a"}', values: '90x12 stale'}
      - {series: 'understudy_standby_lag_seconds{instance="b"}', values: '_x12 90x48'}
      - {series: 'understudy_standby_stopped_partitions{instance="a"}', values: '0x60'}
      - {series: 'understudy_standby_gone_topics{instance="a"}', values: '1x60'}
      - {series: 'understudy_standby_problems{instance="a"}', values: '0x60'}
      - {series: 'understudy_coordinator_damage_found_total{instance="a"}', values: '1x60'}
      - {series: 'understudy_coordinator_damage_repaired_total{instance="a"}', values: '0x60'}
      - {series: 'understudy_coordinator_damage_found_total{instance="b"}', values: '1x60'}
      - {series: 'understudy_coordinator_damage_repaired_total{instance="b"}', values: '1x60'}
      - {series: 'fsynctime_sum{instance="a"}', values: '0+1250x60'}
      - {series: 'fsynctime_count{instance="a"}', values: '0+10x60'}
      - {series: 'fsynctime_sum{instance="b"}', values: '0+20x60'}
      - {series: 'fsynctime_count{instance="b"}', values: '0+10x60'}
      - {series: 'kafka_server_kafkarequesthandlerpool_requesthandleravgidle_percent{instance="a"}', values: '0.02x60'}
      - {series: 'kafka_server_kafkarequesthandlerpool_requesthandleravgidle_percent{instance="b"}', values: '0.9x60'}
    alert_rule_test:
      - {eval_time: 1m, alertname: PartitionsWithoutLeader}
      - eval_time: 3m
        alertname: PartitionsWithoutLeader
        exp_alerts:
          - exp_labels: {severity: page}
            exp_annotations:
              summary: "7 partitions have no leader: nobody can write to them or read them"
              action: "understudy explain --last says which replicas are missing. Start their brokers."
      - {eval_time: 4m, alertname: NoController}
      - {eval_time: 1m, alertname: NoQuorum}
      - eval_time: 4m
        alertname: NoQuorum
        exp_alerts:
          - exp_labels: {severity: page}
            exp_annotations:
              summary: "The coordinators have no leader"
              action: "Start coordinators until a majority runs."
      - eval_time: 6m
        alertname: DamageNotRepaired
        exp_alerts:
          - exp_labels: {severity: ticket, instance: a}
            exp_annotations:
              summary: "a has 2 damaged places in its logs, and no copy of them"
              action: "Start the brokers that have the other replicas. The broker's log names the partitions."
      - eval_time: 6m
        alertname: TieredStorageFails
        exp_alerts:
          - exp_labels: {severity: ticket, instance: a}
            exp_annotations:
              summary: "Tiered storage fails for 3 replicas on a"
              action: "understudy doctor or the log of the broker names the cause. The disks fill while segments cannot be copied."
      - eval_time: 6m
        alertname: StandbyLags
        exp_alerts:
          - exp_labels: {severity: ticket}
            exp_annotations:
              summary: "A failover to the standby would lose the records of 1m 30s"
              action: "understudy standby status names the topics and the cause."
      - eval_time: 6m
        alertname: StandbyDiffers
        exp_alerts:
          - exp_labels: {severity: ticket}
            exp_annotations:
              summary: "The standby does not follow its source in everything"
              action: "understudy standby status says what to do."
      - eval_time: 6m
        alertname: CoordinatorWithoutState
        exp_alerts:
          - exp_labels: {severity: ticket, instance: a}
            exp_annotations:
              summary: "a does not vote: its files were damaged or lost"
              action: "Start all other coordinators, so that it can copy their state. Stop none of them."
      - eval_time: 12m
        alertname: SlowDisk
        exp_alerts:
          - exp_labels: {severity: ticket, instance: a}
            exp_annotations:
              summary: "An fsync on a takes 125 ms"
              action: "Find out what else uses the disk, or replace it."
      - eval_time: 12m
        alertname: BrokerOverloaded
        exp_alerts:
          - exp_labels: {severity: ticket, instance: a}
            exp_annotations:
              summary: "Requests to a wait for a processor"
              action: "Move partitions to other brokers, or add processors."
  - interval: 15s
    input_series:
      - {series: 'understudy_log_dir_full{instance="a",dir="/d"}', values: '1x80'}
      - {series: 'understudy_log_dir_full{instance="b",dir="/d"}', values: '0x80'}
      - {series: 'understudy_coordinator_disk_full{instance="c"}', values: '1x80'}
      - {series: 'understudy_log_dir_seconds_until_full{instance="a"}', values: '0x80'}
      - {series: 'understudy_log_dir_seconds_until_full{instance="b"}', values: '3600x80'}
      - {series: 'understudy_coordinator_seconds_until_full{instance="c"}', values: '90000x80'}
      - {series: 'understudy_unresponsive_brokers{instance="a",cause="disk-hung"}', values: '1x80'}
      - {series: 'understudy_unresponsive_brokers{instance="b",cause="disk-hung"}', values: '1x80'}
      - {series: 'understudy_unresponsive_brokers{instance="a",cause="silent"}', values: '0x80'}
      - {series: 'understudy_sick_brokers{instance="a"}', values: '0x40 1x9 0x9 1x9 1x1'}
      - {series: 'understudy_sick_brokers{instance="b"}', values: '0x40 1x9 0x9 1x9 1x1'}
      - {series: 'understudy_broker_sick{instance="a",sick_broker="3",symptom="slow-disk"}', values: '_x41 1x9 _x10 1x9'}
      - {series: 'understudy_broker_sick{instance="b",sick_broker="3",symptom="slow-disk"}', values: '_x41 1x9 _x10 1x9'}
      - {series: 'understudy_broker_sick{instance="a",sick_broker="2",symptom="late-answers"}', values: '_x71 1x1'}
      - {series: 'understudy_broker_standing{instance="a"}', values: '2x80'}
      - {series: 'understudy_broker_standing{instance="b"}', values: '0x80'}
      - {series: 'understudy_unreachable_brokers{instance="a"}', values: '1x80'}
      - {series: 'understudy_unreachable_brokers{instance="b"}', values: '0x68 1x12'}
    alert_rule_test:
      - eval_time: 18m
        alertname: DiskFull
        exp_alerts:
          - exp_labels: {severity: page, instance: a, dir: /d}
            exp_annotations:
              summary: "A disk of a is full"
              action: "Enlarge the disk, shorten a retention (of a tiered topic, only the local one), or move partitions away. understudy doctor names it."
          - exp_labels: {severity: page, instance: c}
            exp_annotations:
              summary: "A disk of c is full"
              action: "Enlarge the disk, shorten a retention (of a tiered topic, only the local one), or move partitions away. understudy doctor names it."
      - eval_time: 18m
        alertname: DiskFillsUp
        exp_alerts:
          - exp_labels: {severity: page, instance: b}
            exp_annotations:
              summary: "A disk of b will be full within six hours"
              action: "Enlarge the disk, shorten a retention (of a tiered topic, only the local one), or move partitions away."
      - eval_time: 18m
        alertname: BrokerUnresponsive
        exp_alerts:
          - exp_labels: {severity: ticket, cause: disk-hung}
            exp_annotations:
              summary: "A registered broker does not work: disk-hung"
              action: "Others have taken over. understudy doctor names it: check its machine, network and disks."
      - eval_time: 18m
        alertname: BrokerSick
        exp_alerts:
          - exp_labels: {severity: ticket, sick_broker: "3", symptom: slow-disk}
            exp_annotations:
              summary: "Broker 3 is much slower than the others: slow-disk"
              action: "It hands over its leaders. understudy doctor has the evidence: check its network, processors and disks."
      - eval_time: 18m
        alertname: BrokerCutOff
        exp_alerts:
          - exp_labels: {severity: ticket, instance: a}
            exp_annotations:
              summary: "a runs, but may have been replaced"
              action: "Check its disks, and its network to the other brokers and the coordinators."
      - eval_time: 18m
        alertname: ConnectionsFail
        exp_alerts:
          - exp_labels: {severity: ticket, instance: a}
            exp_annotations:
              summary: "a cannot make new connections to a running broker"
              action: "Restart no broker. understudy doctor names it: check firewalls, DNS and certificates."
