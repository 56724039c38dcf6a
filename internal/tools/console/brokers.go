package console

import (
	"cmp"
	"context"
	"net"
	"slices"
	"strconv"

	"understudy/internal/tools/admin"
)

type brokerList struct {
	Rows    []storedBroker
	Members []admin.MemberState
}

type storedBroker struct {
	brokerRow
	Bytes int64 // -1: not known
	Full  int64 // percent of the fullest disk; -1: not known
}

func showBrokers(_ context.Context, r *request) (*page, error) {
	list := brokerList{Members: r.members}
	for _, b := range r.cluster.brokers {
		list.Rows = append(list.Rows, stored(b, r.health))
	}
	return &page{Title: "Brokers", Section: "brokers", Live: true, Body: list}, nil
}

func stored(b brokerRow, health *health) storedBroker {
	row := storedBroker{b, -1, -1}
	if health == nil || !b.Running {
		return row
	}
	for _, dir := range health.Directories {
		if dir.Broker == b.ID && dir.Err == nil {
			row.Bytes = health.brokers[b.ID]
			if dir.TotalBytes > 0 {
				row.Full = max(row.Full, 100-dir.UsableBytes*100/dir.TotalBytes)
			}
		}
	}
	return row
}

type brokerPage struct {
	storedBroker
	Directories []admin.LogDir
	Settings    []settingRow
	Hidden      string
	Query       string
	All         bool
}

func showBroker(ctx context.Context, r *request) (*page, error) {
	id, err := strconv.ParseInt(r.PathValue("broker"), 10, 32)
	at := slices.IndexFunc(r.cluster.brokers, func(b brokerRow) bool { return err == nil && b.ID == int32(id) })
	if at < 0 {
		return nil, notFound("There is no broker %s.", r.PathValue("broker"))
	}
	query := r.URL.Query()
	b := brokerPage{storedBroker: stored(r.cluster.brokers[at], r.health), Query: query.Get("q"), All: query.Has("all")}
	if r.health != nil {
		for _, dir := range r.health.Directories {
			if dir.Broker == b.ID {
				b.Directories = append(b.Directories, dir)
			}
		}
	}
	if !b.Running {
		b.Hidden = "The broker does not run, so it cannot say how it is configured."
	} else if err := b.readSettings(ctx, r); err != nil {
		b.Hidden = pageErrorOf(err).text
	}
	return &page{Title: "Broker " + strconv.Itoa(int(b.ID)), Section: "brokers", Live: true, Body: b}, nil
}

func (b *brokerPage) readSettings(ctx context.Context, r *request) error {
	client, err := r.viewer.client(ctx)
	if err != nil {
		return err
	}
	settings, err := admin.DescribeSettings(ctx, client, admin.Resource{Kind: "broker", Name: strconv.Itoa(int(b.ID))}, true)
	if err != nil {
		return err
	}
	matches := search(b.Query)
	for _, setting := range settings {
		if row := settingOf(setting); (b.All || b.Query != "" || !row.Default) && matches(row.Name+" "+row.Value) {
			b.Settings = append(b.Settings, row)
		}
	}
	slices.SortStableFunc(b.Settings, func(a, b settingRow) int { return cmp.Compare(lastIf(a.Default), lastIf(b.Default)) })
	return nil
}

type brokerRow struct {
	ID             int32
	Leads, Follows int
	Address, Rack  string
	Controller     bool
	Running        bool
	Unreachable    bool // it runs, but does not answer the console
	Unresponsive   bool // it runs, but the others have replaced it
	Sick           bool // it is much slower than the others
}

// brokerRows returns the running brokers, and those that have replicas but do not run.
func brokerRows(state *admin.ClusterState) []brokerRow {
	rows := map[int32]*brokerRow{}
	row := func(id int32) *brokerRow {
		if rows[id] == nil {
			rows[id] = &brokerRow{ID: id}
		}
		return rows[id]
	}
	for _, b := range state.Metadata.Brokers {
		r := row(b.NodeID)
		r.Running, r.Controller = true, b.NodeID == state.Controller
		r.Address = net.JoinHostPort(b.Host, strconv.Itoa(int(b.Port)))
		if b.Rack != nil {
			r.Rack = *b.Rack
		}
	}
	for i := range state.Topics {
		for j := range state.Topics[i].Partitions {
			p := &state.Topics[i].Partitions[j]
			for _, id := range p.Replicas {
				if id == p.Leader {
					row(id).Leads++
				} else {
					row(id).Follows++
				}
			}
		}
	}
	list := make([]brokerRow, 0, len(rows))
	for _, r := range rows {
		list = append(list, *r)
	}
	slices.SortFunc(list, func(a, b brokerRow) int { return int(a.ID - b.ID) })
	return list
}
