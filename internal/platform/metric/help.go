package metric

// Help returns the sentence that tools such as Grafana show for a metric, or "" if it has none.
func Help(name string) string { return help[name] }

// help has all metrics called understudy_, and the most important ones with Kafka's names. A text has no backslash and no
// line break.
var help = map[string]string{
	"understudy_build_info": "Always 1. The label has the server's version.",

	"understudy_broker_standing":      "How this broker judges itself: 0 trusted, 1 doubtful, 2 isolated, 3 excluded.",
	"understudy_unresponsive_brokers": "Registered brokers that are silent, or whose disk hangs.",
	"understudy_unreachable_brokers":  "Running brokers to which this one cannot open a new connection.",
	"understudy_failure_detection_ms": "Milliseconds from a broker's death until the controller reacted.",
	"understudy_leaderless_ms":        "Milliseconds for which partitions had no leader.",
	"understudy_elections_total":      "Changes of partition leaders, by cause.",
	"understudy_isr_shrinks_total":    "Partitions whose ISR has lost a replica, by cause.",
	"understudy_appends_held_total":   "Appends that this broker has delayed or refused, by reason.",
	"understudy_service_address_held": "1 for each service address that this broker holds.",

	"understudy_sick_brokers":               "Brokers that are much slower than the others, or were recently.",
	"understudy_broker_sick":                "1 for each sick broker. The labels have its id and its symptom.",
	"understudy_sick_broker_return_seconds": "When a sick broker returns, unless it relapses. Absent while its symptom lasts.",

	"understudy_log_dir_unflushed_seconds":  "The age of the oldest record that a power cut can take.",
	"understudy_log_dir_room_bytes":         "What producers can still write to a log directory.",
	"understudy_log_dir_seconds_until_full": "How long the room in a log directory lasts at the rate of the last hour.",
	"understudy_log_dir_full":               "1 while a log directory refuses producers, because only its reserve is left.",
	"understudy_damage_found_total":         "Damage that this broker has found in its files, by kind.",
	"understudy_damage_repaired_total":      "Damage that this broker has repaired, by kind.",
	"understudy_damage_unrepaired":          "Damage for which no other replica has returned a copy yet.",

	"understudy_coordinator_seconds_until_full":    "How long the room for this coordinator's log lasts at the rate of the last hour.",
	"understudy_coordinator_disk_full":             "1 while this coordinator has only its reserve of disk space.",
	"understudy_coordinator_damage_found_total":    "1 if this coordinator has found damage in its files.",
	"understudy_coordinator_damage_repaired_total": "1 once this coordinator has repaired its files from the other members.",

	"understudy_remote_failing_replicas":  "Replicas whose work on tiered storage fails.",
	"understudy_remote_read_memory_bytes": "The memory that reads from tiered storage use.",
	"understudy_remote_reads_waiting":     "Reads from tiered storage that wait for memory.",

	"understudy_standby_role":               "Always 1. The label has the cluster's role as a standby or a source.",
	"understudy_standby_lag_seconds":        "The age of the oldest record that the standby may lack. In the first copy, its duration.",
	"understudy_standby_lag_offsets":        "The offsets that the standby is known to lack.",
	"understudy_standby_first_copy_topics":  "Topics whose first copy is in progress.",
	"understudy_standby_stopped_partitions": "Partitions that the standby no longer copies, because the source's log differs.",
	"understudy_standby_gone_topics":        "Topics that the source no longer has, and the standby keeps.",
	"understudy_standby_problems":           "The problems that understudy standby status lists.",

	"kafka_controller_kafkacontroller_offlinepartitionscount":       "Partitions without a leader.",
	"kafka_controller_controllerstats_uncleanleaderelections_total": "Elections of a replica that may lack acknowledged records.",
	"kafka_server_replicamanager_underminisrpartitioncount":         "Partitions led here whose ISR is smaller than min.insync.replicas.",
	"kafka_server_replicamanager_underreplicatedpartitions":         "Partitions led here with a replica that is not in sync.",
	"kafka_consumergroup_lag":                                       "Offsets from a group's committed one to the end of a partition.",
}
