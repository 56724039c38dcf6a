package interbroker

// VersionTag is a tagged field of DescribeCluster. In a request it has no value. In the response it has the broker's
// version of understudy as text, if the user may describe the cluster.
const VersionTag = 10050
