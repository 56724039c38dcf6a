# What wakes somebody up (page), and what can wait until the morning (ticket).
groups:
  - name: understudy
    rules:
      - alert: PartitionsWithoutLeader
        expr: max(kafka_controller_kafkacontroller_offlinepartitionscount) > 0
        for: 30s
        labels: {severity: page}
        annotations:
          summary: "{{ $value }} partitions have no leader: nobody can write to them or read them"
          action: "understudy explain --last says which replicas are missing. Start their brokers."
      - alert: BelowMinInsyncReplicas
        expr: sum(kafka_server_replicamanager_underminisrpartitioncount) > 0
        for: 1m
        labels: {severity: page}
        annotations:
          summary: "{{ $value }} partitions refuse producers with acks=all"
          action: "Start the brokers that are down, or find out why followers do not keep up."
      - alert: NoController
        expr: sum(kafka_controller_kafkacontroller_activecontrollercount) != 1
        for: 1m
        labels: {severity: page}
        annotations:
          summary: "{{ $value }} brokers are the controller; there must be one"
          action: "Without a controller no leader is replaced. Look at the coordinators first."
      - alert: NoQuorum
        expr: count(quorum_size) unless count(leader_uptime)
        for: 1m
        labels: {severity: page}
        annotations:
          summary: "The coordinators have no leader"
          action: "Start coordinators until a majority runs."
      - alert: RecordsMayBeLost
        expr: increase(kafka_controller_controllerstats_uncleanleaderelections_total[10m]) > 0
        labels: {severity: page}
        annotations:
          summary: "A replica leads that may lack acknowledged records"
          action: "understudy doctor names the partitions."
      - alert: DiskFull
        expr: understudy_log_dir_full == 1 or understudy_coordinator_disk_full == 1
        for: 1m
        labels: {severity: page}
        annotations:
          summary: "A disk of {{ $labels.instance }} is full"
          action: "Enlarge the disk, shorten a retention (of a tiered topic, only the local one), or move partitions away. understudy doctor names it."
      - alert: DiskFillsUp
        expr: >-
          0 < understudy_log_dir_seconds_until_full < 6 * 3600 or
          0 < understudy_coordinator_seconds_until_full < 6 * 3600
        for: 15m
        labels: {severity: page}
        annotations:
          summary: "A disk of {{ $labels.instance }} will be full within six hours"
          action: "Enlarge the disk, shorten a retention (of a tiered topic, only the local one), or move partitions away."
      - alert: BrokerUnresponsive
        expr: max by (cause) (understudy_unresponsive_brokers) > 0
        for: 1m
        labels: {severity: ticket}
        annotations:
          summary: "A registered broker does not work: {{ $labels.cause }}"
          action: "Others have taken over. understudy doctor names it: check its machine, network and disks."
      - alert: BrokerSick
        # A sickness can come and go, so this counts the time: a fifth of the last 10 minutes.
        expr: max by (sick_broker, symptom) (count_over_time(understudy_broker_sick[10m]) / ignoring (sick_broker, symptom) group_left count_over_time(understudy_sick_brokers[10m])) > 0.2
        labels: {severity: ticket}
        annotations:
          summary: "Broker {{ $labels.sick_broker }} is much slower than the others: {{ $labels.symptom }}"
          action: "It hands over its leaders. understudy doctor has the evidence: check its network, processors and disks."
      - alert: BrokerCutOff
        expr: understudy_broker_standing > 0
        for: 1m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} runs, but may have been replaced"
          action: "Check its disks, and its network to the other brokers and the coordinators."
      - alert: ConnectionsFail
        expr: understudy_unreachable_brokers > 0
        for: 2m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} cannot make new connections to a running broker"
          action: "Restart no broker. understudy doctor names it: check firewalls, DNS and certificates."
      - alert: LogDirectoryFailed
        expr: kafka_log_logmanager_offlinelogdirectorycount > 0
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} has lost {{ $value }} log directories"
          action: "Other replicas have taken over. Replace the disk and restart the broker."
      - alert: UnderReplicatedPartitions
        expr: sum by (instance) (kafka_server_replicamanager_underreplicatedpartitions) > 0
        for: 10m
        labels: {severity: ticket}
        annotations:
          summary: "Replicas of {{ $value }} partitions led by {{ $labels.instance }} are not in sync"
          action: "Do not restart another broker until they are."
      - alert: DamageNotRepaired
        expr: understudy_damage_unrepaired > 0
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} has {{ $value }} damaged places in its logs, and no copy of them"
          action: "Start the brokers that have the other replicas. The broker's log names the partitions."
      - alert: TieredStorageFails
        expr: understudy_remote_failing_replicas > 0
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "Tiered storage fails for {{ $value }} replicas on {{ $labels.instance }}"
          action: "understudy doctor or the log of the broker names the cause. The disks fill while segments cannot be copied."
      - alert: StandbyLags
        expr: max without (instance) (understudy_standby_lag_seconds) > 60
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "A failover to the standby would lose the records of {{ $value | humanizeDuration }}"
          action: "understudy standby status names the topics and the cause."
      - alert: StandbyDiffers
        expr: max without (instance) (understudy_standby_stopped_partitions + understudy_standby_gone_topics + understudy_standby_problems) > 0
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "The standby does not follow its source in everything"
          action: "understudy standby status says what to do."
      - alert: CoordinatorWithoutState
        expr: understudy_coordinator_damage_found_total > understudy_coordinator_damage_repaired_total
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} does not vote: its files were damaged or lost"
          action: "Start all other coordinators, so that it can copy their state. Stop none of them."
      - alert: SlowDisk
        expr: >-
          rate(fsynctime_sum[5m]) / rate(fsynctime_count[5m]) > 100 or
          rate(kafka_log_logflushstats_logflushrateandtimems_sum[5m]) / rate(kafka_log_logflushstats_logflushrateandtimems_count[5m]) > 1000
        for: 10m
        labels: {severity: ticket}
        annotations:
          summary: "An fsync on {{ $labels.instance }} takes {{ $value | humanize }} ms"
          action: "Find out what else uses the disk, or replace it."
      - alert: BrokerOverloaded
        expr: kafka_server_kafkarequesthandlerpool_requesthandleravgidle_percent < 0.1
        for: 10m
        labels: {severity: ticket}
        annotations:
          summary: "Requests to {{ $labels.instance }} wait for a processor"
          action: "Move partitions to other brokers, or add processors."
      - alert: ServerDown
        expr: up{job=~"kafka|zookeeper|.+-(broker|coordinator)-metrics"} == 0 # the last ones are the Helm chart's
        for: 2m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.job }} on {{ $labels.instance }} does not answer"
          action: "Start it. The cluster works without it, but tolerates one failure less."
