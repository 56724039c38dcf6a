package doctor

import (
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"understudy/internal/platform/vfs"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog"
	"understudy/internal/streaming/commitlog/layout"
)

// nextStart is what a broker's start would find in a partition's folder, and what it would do. It is empty if that is unknown.
type nextStart struct {
	path   string
	folder layout.Folder
	plan   layout.Plan
}

// previewStarts returns the function that asks for the next start of a folder. Other checks name the files that it cannot read.
func previewStarts(dir string) func(folder string) nextStart {
	preview, unreadable := commitlog.NewPreview(vfs.OS(), dir)
	return func(folder string) nextStart {
		start := nextStart{path: folder}
		if unreadable == nil {
			start.folder, start.plan, _ = preview.Plan(filepath.Base(folder))
		}
		return start
	}
}

// missingListed returns the names of the segments that the folder must have, and that are gone or empty.
func (s nextStart) missingListed() (names []string) {
	for _, listed := range s.folder.Listed {
		present := func(segment layout.Segment) bool { return segment.Base == listed.Base && segment.Size > 0 }
		if !slices.ContainsFunc(s.folder.Segments, present) {
			names = append(names, segmentName(listed.Base))
		}
	}
	return names
}

func segmentName(base cluster.Offset) string { return fmt.Sprintf("%020d.log", base) }

// checkHoles names the gaps that a start would take for lost records, although a cleaner may have been at work.
func (s nextStart) checkHoles() (found Findings) {
	for _, step := range s.plan.Steps {
		if lacks := step.Offsets; step.Action == layout.Hole && lacks.First < lacks.Next {
			found.add(Warning, fmt.Sprintf("%s lacks the offsets %d to %d, and a start will look for them on other replicas.",
				s.path, lacks.First, lacks.Next-1), gapRemedy)
		}
	}
	return found
}

// checkPlan names what a start would take out of the log, apart from a torn end.
func (s nextStart) checkPlan() (found Findings) {
	taken := map[layout.Rule][]string{}
	for _, step := range s.plan.Steps {
		if !step.Aside {
			continue
		}
		what := filepath.Join(s.path, segmentName(step.Base))
		if step.Action == layout.Cut {
			what = fmt.Sprintf("the end of %s, from offset %d on,", what, step.Offsets.First)
		}
		taken[step.Rule] = append(taken[step.Rule], what)
	}
	for _, rule := range slices.Sorted(maps.Keys(taken)) {
		problem := fmt.Sprintf("A start will take %s out of the log, because %s.", strings.Join(taken[rule], " and "), rule)
		found.add(Warning, problem,
			"The broker keeps that for a week, in a folder truncated-… next to the segments, and copies what it lacks from other replicas. "+
				"If you have copied or restored files, compare them with the original before you start it.").reason = problem
	}
	if s.plan.IgnoredStart {
		found.add(Warning, fmt.Sprintf("A start will ignore that the checkpoint lets %s begin at offset %d: the log ends at %d.",
			s.path, s.folder.LogStart.Offset, s.plan.End), "If you have copied or restored files, check that the folder is the latest one.")
	}
	return found
}

// checkKeptAside names the folders with records that were taken out of a log.
func checkKeptAside(dir string) (found Findings) {
	kept, _ := filepath.Glob(filepath.Join(escapeGlob(dir), "*-*", "truncated-*"))
	for _, path := range kept {
		switch folder := filepath.Base(filepath.Dir(path)); {
		case strings.HasSuffix(folder, "-stray"):
			found.add(Note, path+" has records that their partition has lost. Its replica has moved away.",
				sendAgain+", then delete the folder. "+dumpRemedy, dumpCommand(path)).reason = path
		case !strings.HasSuffix(folder, "-delete"):
			found.add(Note, path+" has records that a start or a truncation has taken out of the log.",
				sendAgain+", then delete the folder. "+dumpRemedy, dumpCommand(path)).reason = path
		}
	}
	return found
}
