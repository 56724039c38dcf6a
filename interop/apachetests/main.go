// Apachetests runs the integration tests of Apache Kafka against understudy. Maven fetches the compiled
// tests, and the Java classes in standin make them start our program instead of Apache's servers.
// plan.txt selects the tests, and expected.txt explains those that fail. Any other failure fails the run.
//
// docs/internals/apache-tests.md says how to use it.
package main

import (
	"context"
	"embed"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"syscall"
)

var (
	//go:embed pom.xml standin
	sources embed.FS
	//go:embed plan.txt
	planText string
	//go:embed expected.txt
	expectedText string
)

// attemptsMax is how often a test runs before its failure counts. Many of the tests depend on timing.
const attemptsMax = 3

type options struct {
	program, dir, only string
	lanes              int
	apache, resume     bool
}

func main() {
	var o options
	flag.StringVar(&o.program, "program", "", "the path of understudy")
	flag.BoolVar(&o.apache, "apache", false, "use Apache's servers instead, to see whether a failure is ours")
	flag.StringVar(&o.dir, "dir", "bin/apache-tests", "the folder for jars, results and the logs of failures")
	flag.StringVar(&o.only, "only", "", "run only these tests: CLASS or CLASS#METHOD, as regular expressions")
	flag.IntVar(&o.lanes, "lanes", 3, "how many tests run at a time")
	flag.BoolVar(&o.resume, "continue", false, "keep the last run's results, and repeat only unexplained failures")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := run(ctx, o)
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "apachetests:", err)
		os.Exit(1)
	}
}

// resolve checks the options, and makes their paths absolute.
func (o *options) resolve() (err error) {
	if (o.program != "") == o.apache || o.lanes < 1 {
		return errors.New("give either -program or -apache, and at least one lane")
	}
	if o.dir, err = filepath.Abs(o.dir); err != nil || o.apache {
		return err
	}
	if o.program, err = filepath.Abs(o.program); err != nil {
		return err
	}
	_, err = os.Stat(o.program)
	return err
}

func run(ctx context.Context, o options) error {
	if err := o.resolve(); err != nil {
		return err
	}
	plan, err := parsePlan(planText, o.only)
	if err != nil {
		return err
	}
	expected, err := parseExpected(expectedText)
	if err != nil {
		return err
	}
	if err := install(ctx, o.dir); err != nil {
		return err
	}
	servers := "ours"
	if o.apache {
		servers, expected = "apache", nil
	}
	results, err := openResults(filepath.Join(o.dir, servers), o.resume, expected)
	if err != nil {
		return err
	}
	err = runLanes(ctx, o, plan, results)
	return errors.Join(err, results.report(os.Stdout, err == nil && o.only == ""), results.file.Close())
}

// runLanes gives each job to the next lane that is free.
func runLanes(ctx context.Context, o options, plan []job, results *results) error {
	queue := make(chan job, len(plan))
	for _, j := range plan {
		queue <- j
	}
	close(queue)
	var lanes sync.WaitGroup
	failures := make([]error, o.lanes)
	for i := range failures {
		lanes.Go(func() { failures[i] = (&lane{options: o, results: results}).work(ctx, queue) })
	}
	lanes.Wait()
	return errors.Join(failures...)
}

// job is a line of the plan, as standin/Runner.java reads it.
type job struct {
	Class   string   `json:"className"`
	KRaft   bool     `json:"kraft"`
	Methods string   `json:"methods"`
	Only    string   `json:"only"`
	Skip    []string `json:"skip"`
}

// parsePlan returns the jobs that the flag -only selects.
func parsePlan(text, only string) (plan []job, err error) {
	onlyClasses, onlyMethods, _ := strings.Cut(only, "#")
	classes, err := regexp.Compile(onlyClasses)
	if err != nil {
		return nil, fmt.Errorf("-only: %w", err)
	}
	for line := range strings.Lines(text) {
		words := strings.Fields(line)
		switch {
		case len(words) == 0 || words[0] == "#":
		case len(words) < 2 || len(words) > 3 || words[0] != "zk" && words[0] != "kraft":
			return nil, fmt.Errorf("plan.txt: %q is not MODE CLASS [METHODS]", line)
		case classes.MatchString(words[1]):
			plan = append(plan, job{
				Class: words[1], KRaft: words[0] == "kraft", Methods: strings.Join(words[2:], ""), Only: onlyMethods,
			})
		}
	}
	return plan, nil
}
