package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"understudy/internal/platform/port"
	"understudy/internal/process/web"
	"understudy/internal/tools/fleet"
)

type consoleOptions struct {
	runOptions
	topics, groups int
	watch          time.Duration
}

// consolePartitions is the number of partitions of each topic.
const consolePartitions = 4

var consolePages = []string{
	"/", "/topics", "/topics?sort=size", "/topics?q=77", "/topics/topic-0", "/topics/topic-0/records", "/groups", "/group?id=group-0",
	"/brokers", "/brokers/1", "/elections", "/znodes/brokers/topics",
}

func consoleCommand() *cobra.Command {
	var options consoleOptions
	cmd := benchmark("console", "Measure the pages of the console in a large cluster, and what an open one costs its broker", &options.runOptions, options.run)
	cmd.PreRunE = options.check
	cmd.Flags().IntVar(&options.topics, "topics", 10_000, "topics, with 4 partitions each")
	cmd.Flags().IntVar(&options.groups, "groups", 2000, "groups, with the offsets of one topic each")
	cmd.Flags().DurationVar(&options.watch, "watch", 31*time.Minute, "how long the console stays open; its rarest reading is every 30 minutes")
	cmd.Flags().StringVar(&options.profile, "profile", "", "write the servers' processor profiles into this folder")
	return cmd
}

func (o *consoleOptions) check(*cobra.Command, []string) error {
	if o.groups < 1 || o.topics < o.groups {
		return errors.New("give at least one group, and a topic for each")
	}
	return nil
}

func (o *consoleOptions) run(ctx context.Context, r *run) error {
	ports, err := port.Spare(1)
	if err != nil {
		return err
	}
	address := fmt.Sprintf("127.0.0.1:%d", ports[0])
	settings := fleetOptions(r.dir, r.programs[0], 1, 1)
	settings.BrokerProperties[web.Setting] = address
	return withFleet(ctx, settings, func(f *fleet.Fleet) error {
		if err := fillForConsole(ctx, f, o); err != nil {
			return err
		}
		fmt.Printf("%d topics, %d partitions and %d groups on one broker, which serves the console\n\n", o.topics, o.topics*consolePartitions, o.groups)
		return watchConsole(ctx, f, "http://"+address, o.watch)
	})
}

// fillForConsole creates the topics, and groups that are behind.
func fillForConsole(ctx context.Context, f *fleet.Fleet, options *consoleOptions) error {
	client, err := kgo.NewClient(kgo.SeedBrokers(f.Bootstrap()...))
	if err != nil {
		return err
	}
	defer client.Close()
	admin := kadm.NewClient(client)
	admin.SetTimeoutMillis(int32(time.Minute.Milliseconds()))
	topics := make([]string, options.topics)
	for i := range topics {
		topics[i] = fmt.Sprint("topic-", i)
	}
	for some := range slices.Chunk(topics, 250) {
		created, err := admin.CreateTopics(ctx, consolePartitions, 1, nil, some...)
		if err := errors.Join(err, created.Error()); err != nil {
			return err
		}
	}
	var records []*kgo.Record
	for i, topic := range topics[:options.groups] {
		var offsets kadm.Offsets
		for partition := range int32(consolePartitions) {
			offsets.AddOffset(topic, partition, 0, -1)
		}
		if err := admin.CommitAllOffsets(ctx, fmt.Sprint("group-", i), offsets); err != nil {
			return err
		}
		for range 50 + i%7 {
			records = append(records, &kgo.Record{Topic: topic, Value: []byte(`{"item":"tea","cups":2}`)})
		}
	}
	return client.ProduceSync(ctx, records...).FirstErr()
}

func watchConsole(ctx context.Context, f *fleet.Fleet, url string, watch time.Duration) error {
	<-time.After(watch / 10) // the broker still writes the files of the new partitions
	if err := timePages(ctx, url); err != nil {
		return err
	}
	open, err := shareOfCore(ctx, f, watch, func() error { return loadPage(ctx, url) })
	if err != nil {
		return err
	}
	closed, err := shareOfCore(ctx, f, watch/2, func() error { return nil })
	if err != nil {
		return err
	}
	fmt.Printf("\nCPU of broker and coordinator, as a share of one processor: %.2f %% without a reader, %.2f %% with the overview open\n", closed, open)
	return nil
}

// timePages visits all pages in turn. The first visit finds a console that has read nothing yet.
func timePages(ctx context.Context, url string) error {
	const rounds, glance = 10, 500 * time.Millisecond
	took := map[string][]time.Duration{}
	for _, page := range slices.Repeat(consolePages, rounds) {
		began := time.Now()
		if err := loadPage(ctx, url+page); err != nil {
			return err
		}
		took[page] = append(took[page], time.Since(began))
		<-time.After(glance)
	}
	fmt.Printf("%-28s %10s %10s %10s\n", "page, ms", "first", "median", "slowest")
	for _, page := range consolePages {
		all := summarise(took[page])
		fmt.Printf("%-28s %10s %10s %10s\n", page, ms(took[page][0]), ms(all.median), ms(all.maximum))
	}
	return nil
}

// shareOfCore returns the servers' use of a processor in percent, while something happens every second.
func shareOfCore(ctx context.Context, f *fleet.Fleet, watch time.Duration, something func() error) (float64, error) {
	cpu, wall, err := costOf(f, func() (err error) {
		for end := time.Now().Add(watch); err == nil && time.Now().Before(end); <-time.After(time.Second) {
			err = errors.Join(ctx.Err(), something())
		}
		return err
	})
	return 100 * cpu.Seconds() / wall.Seconds(), err
}

func loadPage(ctx context.Context, url string) error {
	_, err := copyPage(ctx, io.Discard, url)
	return err
}

func copyPage(ctx context.Context, to io.Writer, url string) (int64, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, http.NoBody)
	if err != nil {
		return 0, err
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return 0, err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return 0, fmt.Errorf("%s: %s", url, response.Status)
	}
	return io.Copy(to, response.Body)
}
