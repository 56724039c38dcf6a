package admin

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/journal"
)

// dirSpace is what one of our brokers says of the room in a log directory.
type dirSpace struct {
	broker int32
	dir    string
	cluster.DiskSpace
}

// readSpace asks all brokers. Apache's say nothing; readFolders notes those that do not answer.
func readSpace(ctx context.Context, client *Client) (spaces []dirSpace) {
	request := kmsg.NewPtrDescribeLogDirsRequest()
	request.UnknownTags.Set(cluster.DiskSpaceTag, nil)
	for _, shard := range client.Requests.RequestSharded(ctx, request) {
		response, ok := shard.Resp.(*kmsg.DescribeLogDirsResponse)
		if shard.Err != nil || !ok {
			continue
		}
		for _, dir := range response.Dirs {
			dir.UnknownTags.Each(func(tag uint32, value []byte) {
				found := dirSpace{broker: shard.Meta.NodeID, dir: dir.Dir}
				if tag == cluster.DiskSpaceTag && json.Unmarshal(value, &found.DiskSpace) == nil {
					spaces = append(spaces, found)
				}
			})
		}
	}
	slices.SortFunc(spaces, func(a, b dirSpace) int { return cmp.Or(cmp.Compare(a.broker, b.broker), cmp.Compare(a.dir, b.dir)) })
	return spaces
}

const secondsPerDay = 24 * 3600

// checkSpace finds disks that are full, or will be within a week. CheckUnresponsive has those that the verdict names.
func checkSpace(spaces []dirSpace, verdict journal.Verdict) Findings {
	var found Findings
	for _, s := range spaces {
		disk := fmt.Sprintf("The disk of broker %d with %s", s.broker, s.dir)
		named := func(u journal.UnresponsiveBroker) bool { // its path can be relative
			return u.Full && int32(u.Broker) == s.broker && strings.HasSuffix(s.dir, u.Directory)
		}
		switch {
		case slices.ContainsFunc(verdict, named):
		case s.Full:
			found.add(Critical, disk+" is full: it refuses producers.", journal.RemedyForFullDisk)
		case s.SecondsLeft != nil && *s.SecondsLeft < 7*secondsPerDay:
			severity := Note
			if *s.SecondsLeft < secondsPerDay {
				severity = Warning
			}
			found.add(severity, fmt.Sprintf("%s will be full in %s, at its recent rate.", disk, roughly(time.Duration(*s.SecondsLeft)*time.Second)),
				journal.RemedyForFullDisk)
		}
	}
	return found
}

func roughly(d time.Duration) string {
	switch {
	case d >= 48*time.Hour:
		return fmt.Sprintf("%d days", d/(24*time.Hour))
	case d >= 2*time.Hour:
		return fmt.Sprintf("%d hours", d/time.Hour)
	case d >= 2*time.Minute:
		return fmt.Sprintf("%d minutes", d/time.Minute)
	}
	return "less than 2 minutes"
}
