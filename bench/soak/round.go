package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"os/exec"
	"strings"
	"time"

	"github.com/go-zookeeper/zk"
	"github.com/twmb/franz-go/pkg/kerr"

	"understudy/internal/tools/trial"
)

const (
	copiesPerRound = 200
	writesPerRound = 100
)

// round is the life of an application: it creates topics, copies records in transactions during a fault,
// reads them, and deletes the topics. All names are new, so that tables by name grow if nothing cleans them.
func (c *cluster) round(ctx context.Context, number int) error {
	name := fmt.Sprintf("round-%d", number)
	copier := &trial.ExactlyOnce{Bootstrap: c.Bootstrap(), ID: name, In: name + "-in", Out: name + "-out", Total: copiesPerRound}
	eachTopic := func(done error, request func(topic string) error) error {
		return retry(ctx, func() error {
			for _, topic := range []string{copier.In, copier.Out} {
				if err := request(topic); err != nil && !errors.Is(err, done) {
					return fmt.Errorf("topic %s: %w", topic, err)
				}
			}
			return nil
		})
	}
	err := eachTopic(kerr.TopicAlreadyExists, func(topic string) error {
		_, err := c.Load.Admin().CreateTopic(ctx, 2, 3, nil, topic)
		return err
	})
	if err != nil {
		return err
	}
	if err := retry(ctx, func() error { return c.feedUpkeep(ctx, number) }); err != nil {
		return err
	}
	var faultErr error
	err = copier.Run(ctx, func() { faultErr = c.Play(ctx, c.randomFault()...) })
	if err := errors.Join(err, faultErr); err != nil {
		return err
	}
	return errors.Join(
		retry(ctx, func() error { return c.consumeAndCrash(ctx, copier.Out) }),
		retry(ctx, func() error { return c.useZnodes("/" + name) }),
		eachTopic(kerr.UnknownTopicOrPartition, func(topic string) error {
			_, err := c.Load.Admin().DeleteTopic(ctx, topic)
			return err
		}),
	)
}

// consumeAndCrash reads the copies with librdkafka, and kills the consumer before it can leave its group.
func (c *cluster) consumeAndCrash(ctx context.Context, topic string) error {
	kcat := exec.CommandContext(ctx, "kcat", "-b", strings.Join(c.Bootstrap(), ","), "-u", "-q",
		"-X", "client.id="+topic, "-X", "auto.offset.reset=earliest", "-X", "enable.auto.commit=false", "-G", topic, topic)
	output, err := kcat.StdoutPipe()
	if err != nil {
		return err
	}
	if err := kcat.Start(); err != nil {
		return err
	}
	read := 0
	for lines := bufio.NewScanner(output); read < copiesPerRound && lines.Scan(); {
		read++
	}
	ended := errors.Join(kcat.Process.Kill(), kcat.Wait())
	if read < copiesPerRound {
		return fmt.Errorf("kcat read %d of %d records: %w", read, copiesPerRound, ended)
	}
	return nil
}

// useZnodes is a session that leaves an ephemeral znode behind, and watches that never fire.
func (c *cluster) useZnodes(prefix string) error {
	session, _, err := zk.Connect(c.Members.Addrs(), 10*time.Second, zk.WithLogger(log.New(io.Discard, "", 0)))
	if err != nil {
		return err
	}
	defer session.Close()
	path, err := session.Create(prefix, nil, zk.FlagEphemeralSequential, zk.WorldACL(zk.PermAll))
	if err != nil {
		return err
	}
	for version := range int32(writesPerRound) {
		if _, err := session.Set(path, []byte(path), version); err != nil {
			return err
		}
		if _, _, _, err := session.ExistsW(fmt.Sprintf("%s/%d", path, version)); err != nil {
			return err
		}
	}
	return nil
}
