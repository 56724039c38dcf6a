package guarantees

// Sentence quotes docs/guarantees.md, without its links. Every pause and every loss that Promise allows names the one that
// allows it, and a test finds each of them on the page.
type Sentence string

// The sentences that allow pauses.
const (
	brokerEnds    Sentence = "| a broker stops or is killed | all | under 1 s |"
	machineDies   Sentence = "| a machine dies, freezes or loses its network | all | 1 s |"
	diskHangs     Sentence = "| a disk hangs | all | 2 s;"
	linksBreak    Sentence = "| single links between brokers break | all | 10 s |"
	machineIsSick Sentence = "| one machine is sick | all | 15 s;"
	diskIsLost    Sentence = "| a disk is lost | all | under 1 s |"
	ensembleDown  Sentence = "| the ensemble is down | all | no pause, but a failed leader is not replaced |"
	allRestart    Sentence = "| all brokers restart together | all | until they run |"
	oneStaysDown  Sentence = "until the others have run for 10 s, and its 18 s session has ended"

	needsInSync   Sentence = "`min.insync.replicas` of the partition's in-sync replicas are in that majority."
	needsMajority Sentence = "A majority of the brokers reach each other and the ensemble"

	ensembleElects    Sentence = "| the ensemble's leader fails with it | up to 1 s more |"
	answeredLate      Sentence = "| in the last minute, it has answered late, or any broker was isolated | up to 3 s more |"
	noMajority        Sentence = "| no majority is left, as with one of two brokers | 18 s, as in Kafka |"
	leaderIsAhead     Sentence = "| `acks=1` has put it half a second ahead of all followers | 18 s more, also for `acks=all` |"
	linkIsSlow        Sentence = "A slow link between only two brokers makes neither one sick"
	sickLeaderIsAhead Sentence = "If `acks=1` has put it ahead of its followers, it first delivers those records"

	waitsAWhile     Sentence = "| any others | 10 s, or 60 s in the cases below |"
	waitsLonger     Sentence = "a replica outside the ISR is back with more records than those in it"
	waitsForTheLast Sentence = "If the leader then fails, too, that follower may lack acknowledged records. It is not elected"
	waitsForADisk   Sentence = "| have lost their disks | without a limit;"
)

// The sentences that allow losses.
const (
	uncleanElection Sentence = "An *unclean election* makes a replica the leader although it may lack acknowledged records, and gives those up."
	allCopiesLost   Sentence = "| every replica with all records is lost | what the others have |"
	allLosePower    Sentence = "a power failure of all replicas can lose the last second"
	orderUnknown    Sentence = "`acks=all` can lose that second although only one broker has lost power."

	onlyIfCopied   Sentence = "a failover, if the new leader has copied it"
	onlyIfCaughtUp Sentence = "a planned handover, if the followers catch up within 20 s"
	lastMoments    Sentence = "| the leader freezes, is isolated, or is replaced for a hung disk or broken link | its last 50 ms, plus the new leader's lag behind the other followers |"
	followersLack  Sentence = "| all followers lag, and it loses its links or its disk hangs for over 18 s | what the followers lack |"
)
