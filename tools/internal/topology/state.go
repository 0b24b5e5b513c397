package topology

import (
	"encoding/json"
	"fmt"
	"io"
	"slices"

	"github.com/apiary-relay/apiary/pkg/platform/datadir"
	"github.com/apiary-relay/apiary/tools/internal/summary"
	"github.com/apiary-relay/apiary/tools/internal/supervise"
)

// State is the content of cluster.json, which tools use to find and signal processes.
type State struct {
	// URL is where clients connect, through the balancer.
	URL string `json:"url"`
	// Supervisor is the process id of the cluster program.
	Supervisor int `json:"supervisor"`
	// DatabaseURL is set only for the cluster's own Postgres, because a user's URL may contain a
	// password.
	DatabaseURL string `json:"database_url,omitempty"`
	// NATSURL is where the services find NATS.
	NATSURL string `json:"nats_url"`
	// OperatorKey is the path of the key for operator commands.
	OperatorKey string `json:"operator_key"`
	// Processes is in start order.
	Processes []ProcessState `json:"processes"`
}

// ProcessState describes one child process.
type ProcessState struct {
	Name    string `json:"name"`
	Service string `json:"service"`
	// PID is 0 if the process is not running.
	PID      int             `json:"pid"`
	State    supervise.State `json:"state"`
	Restarts int             `json:"restarts"`
	// Address is the client address of a gateway or NATS, and the gRPC address otherwise.
	Address string `json:"address,omitempty"`
	// Admin serves /healthz, /readyz, /metrics and /debug/pprof.
	Admin string `json:"admin,omitempty"`
	Log   string `json:"log"`
}

// State combines the plan with the supervisor's process statuses.
func (p *Plan) State(statuses []supervise.Status) State {
	state := State{URL: p.URL, Supervisor: p.supervisor, NATSURL: p.NATSURL, DatabaseURL: p.privateDatabaseURL}
	state.OperatorKey = p.OperatorKey
	for _, process := range p.All() {
		i := slices.IndexFunc(statuses, func(s supervise.Status) bool { return s.Name == process.Spec.Name })
		if i < 0 {
			continue // not started yet
		}
		state.Processes = append(state.Processes, ProcessState{
			Name: process.Spec.Name, Service: process.Service,
			PID: statuses[i].PID, State: statuses[i].State, Restarts: statuses[i].Restarts,
			Address: process.Address, Admin: process.Admin, Log: process.Spec.Log,
		})
	}
	return state
}

// Write atomically replaces the file at path.
func (s State) Write(path string) error {
	content, err := json.MarshalIndent(s, "", "  ")
	if err != nil {
		return fmt.Errorf("encode cluster state: %w", err)
	}
	return datadir.Replace(path, append(content, '\n'))
}

// Table lists the processes.
func (s State) Table() *summary.Table {
	table := summary.NewTable("PROCESS", "PID", "ADDRESS", "ADMIN")
	for _, process := range s.Processes {
		table.Add(process.Name, process.PID, process.Address, process.Admin)
	}
	return table
}

// Hints prints example commands. apiary is the path of the program.
func (s State) Hints(w io.Writer, apiary string) error {
	_, err := fmt.Fprintf(w, "Try it in two other terminals:\n"+
		"    %[1]s client listen --relay %[2]s\n"+
		"    %[1]s client publish --relay %[2]s \"hello, hive\"\n"+
		"    export APIARY_AUTH_KEY_FILE=%[3]s\n", apiary, s.URL, s.OperatorKey)
	i := slices.IndexFunc(s.Processes, func(p ProcessState) bool { return p.Service == "ingest" })
	if err != nil || i < 0 {
		return err
	}
	_, err = fmt.Fprintf(w, "    %[1]s community list --ingest %[2]s\n"+
		"    %[1]s community member-add localhost PUBKEY --ingest %[2]s\n", apiary, s.Processes[i].Address)
	return err
}
