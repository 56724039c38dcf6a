package zkclient

import "understudy/internal/coordination/jute"

// watchList is one of the lists of setWatches.
type watchList int

const (
	dataWatches  watchList = iota // on a node that existed
	existWatches                  // on a node that did not
	childWatches
	persistentWatches
	recursiveWatches
	watchLists
)

// watcherTypes are the kinds by which removeWatches names the lists.
var watcherTypes = [watchLists]jute.WatcherType{
	jute.WatcherData, jute.WatcherData, jute.WatcherChildren, jute.WatcherPersistent, jute.WatcherPersistentRecursive,
}

// setWatchesBytesMax is where Java's client begins another setWatches packet.
const setWatchesBytesMax = 128 << 10

// watchSet has the watches that this client has set, by the server's full path. The client
// sets them again on another connection.
type watchSet struct {
	lists [watchLists]map[string]struct{}
}

func (w *watchSet) init() {
	for i := range w.lists {
		w.lists[i] = make(map[string]struct{})
	}
}

// answered adds the watch that a read has set. A failed getData or getChildren sets none. exists of
// a missing node sets one.
func (w *watchSet) answered(op *Op, chroot string, code jute.Code) {
	if op.Absolute {
		chroot = ""
	}
	switch {
	case code != jute.OK:
	case op.Code == jute.OpAddWatch:
		w.lists[persistentWatches+watchList(op.Mode)][fullPath(chroot, op.Path)] = struct{}{}
	case op.Code == jute.OpRemoveWatches:
		for list, kind := range watcherTypes {
			if asked := jute.WatcherType(op.Mode); asked == kind || asked == jute.WatcherAny {
				delete(w.lists[list], fullPath(chroot, op.Path))
			}
		}
	}
	if !op.Watch {
		return
	}
	list := dataWatches
	switch op.Code {
	case jute.OpExists:
		if code == jute.NoNode {
			list, code = existWatches, jute.OK
		}
	case jute.OpGetData:
	case jute.OpGetChildren2:
		list = childWatches
	default:
		return
	}
	if code == jute.OK {
		w.lists[list][fullPath(chroot, op.Path)] = struct{}{}
	}
}

// fired removes the watches that an event has consumed.
func (w *watchSet) fired(t EventType, path string) {
	switch t {
	case NodeCreated, NodeDataChanged:
		delete(w.lists[dataWatches], path)
		delete(w.lists[existWatches], path)
	case NodeChildrenChanged:
		delete(w.lists[childWatches], path)
	case NodeDeleted:
		for i := range persistentWatches {
			delete(w.lists[i], path)
		}
	}
}

// restore makes the requests that set all watches again on a new connection. The server immediately
// sends events for the changes after lastZxid.
func (w *watchSet) restore(lastZxid jute.Zxid) []*call {
	var calls []*call
	var request *jute.SetWatches
	bytes := 0
	for i := range w.lists {
		for path := range w.lists[i] {
			if request == nil || bytes+len(path) > setWatchesBytesMax {
				// Empty lists, not null ones: Java's client sends no null, and some servers refuse
				// it.
				request = &jute.SetWatches{RelativeZxid: lastZxid, Data: []string{}, Exist: []string{}, Child: []string{}, Persistent: []string{}, PersistentRecursive: []string{}}
				calls = append(calls, &call{xid: jute.XidSetWatches, watches: request})
				bytes = 0
			}
			list := [watchLists]*[]string{&request.Data, &request.Exist, &request.Child, &request.Persistent, &request.PersistentRecursive}[i]
			*list = append(*list, path)
			bytes += 4 + len(path)
		}
	}
	return calls
}
