package registry

import (
	"context"
	"errors"
	"fmt"

	"understudy/internal/coordination/zkclient"
)

// The znodes of a standby. Package standby/plan has their formats.
const (
	PathStandby       = "/understudy/standby"        // the cluster's role
	pathStandbyTopics = "/understudy/standby/topics" // a note for each topic
	pathStandbyCopied = "/understudy/standby/copied" // which ACLs and quotas are the source's
	pathStandbyLease  = "/understudy/standby/lease"  // which command runs
)

// NoVersion is the version of a znode that does not exist.
const NoVersion int32 = -1

// Standby returns the latest content of PathStandby, nil if there is no such znode, and sets a watch.
func (r *Registry) Standby(ctx context.Context) (data []byte, version int32, err error) {
	if err := r.do(ctx, zkclient.Exists(PathStandby, true)).Err; err != nil && !errors.Is(err, ErrNoNode) {
		return nil, NoVersion, fmt.Errorf("watch %s: %w", PathStandby, err)
	}
	switch read := r.latest(ctx, PathStandby); {
	case errors.Is(read.Err, ErrNoNode):
		return nil, NoVersion, nil
	case read.Err != nil:
		return nil, NoVersion, fmt.Errorf("read %s: %w", PathStandby, read.Err)
	default:
		return append([]byte{}, read.Data...), read.Stat.Version, nil
	}
}

// SetStandby returns ErrBadVersion if the znode has changed since it was read. So does a write that has succeeded, but
// was repeated.
func (r *Registry) SetStandby(ctx context.Context, data []byte, version int32) error {
	if version != NoVersion {
		return r.do(ctx, zkclient.SetData(PathStandby, data, version)).Err
	}
	err := r.createRecursive(ctx, PathStandby, data)
	if errors.Is(err, ErrNodeExists) {
		return ErrBadVersion
	}
	return err
}

// StandbyNotes returns the notes of some topics, or of all for nil.
func (r *Registry) StandbyNotes(ctx context.Context, topics []string) (map[string][]byte, error) {
	if topics == nil {
		listing := r.Execute(ctx, nil, []Op{{Kind: OpChildren, Path: pathStandbyTopics}})[0]
		if topics = listing.Children; listing.Err != nil && !errors.Is(listing.Err, ErrNoNode) {
			return nil, fmt.Errorf("list %s: %w", pathStandbyTopics, listing.Err)
		}
	}
	ops := make([]Op, len(topics))
	for i, topic := range topics {
		ops[i] = Op{Kind: OpGet, Path: pathStandbyTopics + "/" + topic}
	}
	notes := map[string][]byte{}
	for i, result := range r.Execute(ctx, nil, ops) {
		if result.Err == nil {
			notes[topics[i]] = result.Data
		} else if !errors.Is(result.Err, ErrNoNode) {
			return nil, fmt.Errorf("read %s: %w", ops[i].Path, result.Err)
		}
	}
	return notes, nil
}

// UpdateStandbyNote replaces a note, unless change returns nil. A missing note is empty.
func (r *Registry) UpdateStandbyNote(ctx context.Context, topic string, change func([]byte) ([]byte, error)) error {
	return r.createOrUpdate(ctx, pathStandbyTopics+"/"+topic, change)
}

// DeleteStandbyNote is no error if there is none.
func (r *Registry) DeleteStandbyNote(ctx context.Context, topic string) error {
	return r.DeleteTree(ctx, nil, pathStandbyTopics+"/"+topic)
}

// UpdateStandbyCopied is UpdateStandbyNote for the list of ACLs and quotas.
func (r *Registry) UpdateStandbyCopied(ctx context.Context, change func([]byte) ([]byte, error)) error {
	return r.createOrUpdate(ctx, pathStandbyCopied, change)
}

// UpdateStandbyLease is UpdateStandbyNote for the lease of commands.
func (r *Registry) UpdateStandbyLease(ctx context.Context, change func([]byte) ([]byte, error)) error {
	return r.createOrUpdate(ctx, pathStandbyLease, change)
}

// createOrUpdate must not be called before PathStandby exists.
func (r *Registry) createOrUpdate(ctx context.Context, path string, change func([]byte) ([]byte, error)) error {
	for {
		if err := r.update(ctx, path, change); !errors.Is(err, ErrNoNode) {
			return err
		}
		data, err := change(nil)
		if err != nil || data == nil {
			return err
		}
		if err := r.createRecursive(ctx, path, data); !errors.Is(err, ErrNodeExists) {
			return err
		}
	}
}

// DeletedEpochs returns the content of PathDeletedEpochs.
func (r *Registry) DeletedEpochs(ctx context.Context) (DeletedEpochs, error) {
	read := r.do(ctx, zkclient.GetData(PathDeletedEpochs, false))
	if read.Err != nil && !errors.Is(read.Err, ErrNoNode) {
		return nil, fmt.Errorf("read %s: %w", PathDeletedEpochs, read.Err)
	}
	return DecodeDeletedEpochs(read.Data), nil
}
