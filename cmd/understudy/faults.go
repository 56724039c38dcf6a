package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"understudy"
)

const (
	// faultTimeout is shorter than the web server waits for a handler.
	faultTimeout    = 25 * time.Second
	faultBytesMax   = 64 << 10
	faultsPath      = "/faults"
	allowedOnFaults = "GET, POST, DELETE"
)

// faultsHandler lets programs in any language provoke faults: GET lists them, POST provokes one, and
// DELETE heals the cluster. Below the path, each fault has its id.
// Web pages of other sites cannot use it: their requests have an Origin, and
// the web server checks the Host.
func faultsHandler(cluster *understudy.Cluster) http.Handler {
	guard := http.NewCrossOriginProtection()
	guard.SetDenyHandler(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		respond(w, http.StatusForbidden, failure(errors.New("web pages may not provoke faults: use a program")))
	}))
	return guard.Handler(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		ctx, cancel := context.WithTimeout(r.Context(), faultTimeout)
		defer cancel()
		if r.URL.RawQuery != "" && r.Method == http.MethodDelete { // it would end all faults
			respond(w, http.StatusBadRequest, failure(fmt.Errorf("there are no parameters: DELETE %s/ID ends one fault", faultsPath)))
			return
		}
		if id, single := strings.CutPrefix(r.URL.Path, faultsPath+"/"); single {
			serveFault(ctx, w, r.Method, cluster, id)
			return
		}
		switch r.Method {
		case http.MethodGet, http.MethodHead:
			respond(w, http.StatusOK, listed(cluster.Faults()))
		case http.MethodPost:
			provoke(ctx, w, r, cluster)
		case http.MethodDelete:
			if err := cluster.Heal(ctx); err != nil {
				respond(w, http.StatusInternalServerError, failure(err))
				return
			}
			respond(w, http.StatusOK, listed(nil))
		default:
			w.Header().Set("Allow", allowedOnFaults)
			respond(w, http.StatusMethodNotAllowed, failure(errors.New("use "+allowedOnFaults)))
		}
	}))
}

// serveFault shows or removes one fault. An empty id names none: it comes from a variable that is not set.
func serveFault(ctx context.Context, w http.ResponseWriter, method string, cluster *understudy.Cluster, id string) {
	faults := cluster.Faults()
	i := slices.IndexFunc(faults, func(fault understudy.ProvokedFault) bool { return strconv.Itoa(fault.ID) == id })
	if i < 0 {
		respond(w, http.StatusNotFound, failure(fmt.Errorf("there is no fault %q: GET %s lists their ids", id, faultsPath)))
		return
	}
	switch method {
	case http.MethodGet, http.MethodHead:
	case http.MethodDelete:
		if err := cluster.RemoveFault(ctx, faults[i].ID); err != nil {
			respond(w, http.StatusInternalServerError, failure(err))
			return
		}
	default:
		w.Header().Set("Allow", "GET, DELETE")
		respond(w, http.StatusMethodNotAllowed, failure(errors.New("use GET, DELETE")))
		return
	}
	respond(w, http.StatusOK, inJSON(faults[i]))
}

// provokedFault is a fault in JSON.
type provokedFault struct {
	understudy.ProvokedFault
	Broker    *int  `json:"broker,omitempty"`    // also 0, if the fault is for that broker
	Partition *int  `json:"partition,omitempty"` // also 0, if it was given
	DelayMs   int64 `json:"delayMs,omitempty"`
}

func inJSON(fault understudy.ProvokedFault) provokedFault {
	shown := provokedFault{ProvokedFault: fault, DelayMs: fault.Delay.Milliseconds()}
	if fault.Broker != 0 || fault.OnlyBroker {
		shown.Broker = &fault.Broker
	}
	if fault.Partition != 0 || fault.OnlyPartition {
		shown.Partition = &fault.Partition
	}
	return shown
}

func listed(faults []understudy.ProvokedFault) []provokedFault {
	list := make([]provokedFault, len(faults))
	for i, fault := range faults {
		list[i] = inJSON(fault)
	}
	return list
}

func provoke(ctx context.Context, w http.ResponseWriter, r *http.Request, cluster *understudy.Cluster) {
	fault, err := readFault(http.MaxBytesReader(w, r.Body, faultBytesMax), slices.Contains(cluster.BrokerIDs(), 0))
	if err != nil {
		respond(w, http.StatusBadRequest, failure(fmt.Errorf(`%w: send one JSON object, such as {"fault": "kill", "broker": 1}`, err)))
		return
	}
	provoked, err := cluster.Provoke(ctx, fault)
	if err != nil {
		respond(w, http.StatusBadRequest, failure(err))
		return
	}
	respond(w, http.StatusOK, inJSON(provoked))
}

// readFault reads a fault in JSON. Unless zeroIsBroker is set, broker 0 means any: some programs send all fields.
func readFault(from io.Reader, zeroIsBroker bool) (understudy.Fault, error) {
	var asked struct {
		understudy.Fault
		Broker    *int  `json:"broker"`
		Partition *int  `json:"partition"`
		DelayMs   int64 `json:"delayMs"`
	}
	if err := decodeStrictly(from, &asked); err != nil {
		return understudy.Fault{}, err
	}
	if asked.Broker != nil {
		asked.Fault.Broker = *asked.Broker
		asked.OnlyBroker = zeroIsBroker
	}
	if asked.Partition != nil { // programs that send all fields have a 0 without a topic
		asked.Fault.Partition, asked.OnlyPartition = *asked.Partition, asked.Topic != ""
	}
	// More than the maximum must not overflow.
	asked.Delay = time.Duration(min(max(asked.DelayMs, -1), int64(24*time.Hour/time.Millisecond))) * time.Millisecond
	return asked.Fault, nil
}

func failure(err error) map[string]string {
	return map[string]string{"error": strings.TrimPrefix(err.Error(), "understudy: ")}
}

func respond(w http.ResponseWriter, status int, body any) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	encoder := json.NewEncoder(w)
	encoder.SetIndent("", "  ")
	_ = encoder.Encode(body) // the client has gone
}
