package admin

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/coordination/zkclient"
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
		default:
			found.forecast(disk, s.SecondsLeft, journal.RemedyForFullDisk)
		}
	}
	return found
}

// forecast adds a finding if a disk will be full within a week.
func (f *Findings) forecast(disk string, secondsLeft *int64, remedy string) {
	if secondsLeft == nil || *secondsLeft >= 7*secondsPerDay {
		return
	}
	severity := Note
	if *secondsLeft < secondsPerDay {
		severity = Warning
	}
	f.add(severity, fmt.Sprintf("%s will be full in %s, at its recent rate.", disk, roughly(time.Duration(*secondsLeft)*time.Second)), remedy)
}

// askForSpace asks one of our members about its disk. Apache's do not know the word.
func (c *MemberState) askForSpace(ctx context.Context, client zkclient.Config) {
	answer, _ := client.FourLetterWord(ctx, c.Address, "disk") // without an answer, no finding is made
	for line := range strings.Lines(answer) {
		switch key, value, _ := strings.Cut(strings.TrimSpace(line), ": "); key {
		case "Full":
			c.full = value == "true"
		case "Seconds left":
			if seconds, err := strconv.ParseInt(value, 10, 64); err == nil {
				c.secondsLeft = &seconds
			}
		}
	}
}

// checkEnsembleSpace finds coordinators whose disks are full, or will be within a week.
func checkEnsembleSpace(members []MemberState) Findings {
	const remedy = "Remove other files from the disk, or enlarge it. Deleting znodes frees no space. The coordinator needs no restart."
	var found Findings
	var full []string
	voters, withRoom := 0, 0
	for _, member := range members {
		if member.full {
			full = append(full, member.Address)
		} else {
			found.forecast("The disk of the coordinator "+member.Address, member.secondsLeft, remedy)
		}
		if member.Mode != "observer" {
			voters++
			if member.Reached && !member.full {
				withRoom++
			}
		}
	}
	switch {
	case len(full) == 0:
	case 2*withRoom <= voters:
		found.add(Critical, "These coordinators have full disks, and the ensemble needs them: "+Some(full)+
			". They refuse most writes when half of their reserve is used, and all when it is gone.", remedy)
	default:
		found.add(Warning, "These coordinators have full disks, and stop serving when their reserve is used: "+Some(full)+".", remedy)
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
