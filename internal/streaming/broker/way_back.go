package broker

import (
	"context"
	"path/filepath"
	"strings"
	"time"

	"understudy/internal/platform/vfs"
	"understudy/internal/streaming/interbroker"
)

// wayBackTime bounds one report, so that doctor gets an answer. The next one continues the search.
const wayBackTime = 2 * time.Second

// wayBack reports what this broker stores that the cluster's earlier version of Apache Kafka cannot read.
func (b *Broker) wayBack() *interbroker.WayBack {
	ctx, cancel := b.runner.WithTimeout(b.running, wayBackTime)
	defer cancel()
	origin, err := b.session.Origin(ctx)
	if err != nil {
		return &interbroker.WayBack{}
	}
	report := &interbroker.WayBack{Origin: origin, Unreadable: map[interbroker.Format][]string{}}
	for _, search := range []struct {
		format interbroker.Format
		where  string
		find   func(context.Context) ([]string, error)
	}{
		{interbroker.TokenOfOtherOwner, "the delegation tokens", b.ownersOfRequestedTokens},
		{interbroker.StrayFolder, "the log directories", b.strayFolders},
	} {
		if !origin.Before(search.format.Since()) {
			continue
		}
		if report.Unreadable[search.format], err = search.find(ctx); err != nil {
			report.Unchecked = append(report.Unchecked, search.where)
		}
	}
	b.oldReaders.Check(ctx, b.logs.All(), report)
	return report
}

func (b *Broker) ownersOfRequestedTokens(ctx context.Context) (owners []string, err error) {
	if b.config.DelegationTokens.SecretKey == "" {
		return nil, nil
	}
	tokens, err := b.registry.Synced().Tokens(ctx)
	for i := range tokens {
		if tokens[i].Requester != tokens[i].Owner {
			owners = append(owners, tokens[i].Owner.String())
		}
	}
	return owners, err
}

func (b *Broker) strayFolders(context.Context) (paths []string, err error) {
	fs := b.config.FS
	if fs == nil {
		fs = vfs.OS()
	}
	for _, dir := range b.config.LogDirs {
		entries, err := fs.List(dir)
		if err != nil {
			return paths, err
		}
		for _, entry := range entries {
			if strings.HasSuffix(entry.Name(), "-stray") {
				paths = append(paths, filepath.Join(dir, entry.Name()))
			}
		}
	}
	return paths, nil
}
