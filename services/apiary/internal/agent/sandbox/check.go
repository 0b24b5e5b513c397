package sandbox

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"time"
)

const (
	checkTimeout = time.Minute
	dialTimeout  = 5 * time.Second
	// passedFile is written by a probe that reached no decoy. It also proves that the directory is writable.
	passedFile = "passed"
)

// decoys are the targets of a probe. It must reach Proxy and nothing else.
type decoys struct {
	Proxy, Port, Socket string
	Dir, Parent         string
	Private             []string
	Process             int
}

// Check runs self in the sandbox, and returns an error that names whatever it could reach and should not:
// the parent of policy.Dir, a path in private, another port, a Unix socket or the calling process. Check
// chooses the policy's port.
func (s Sandbox) Check(ctx context.Context, self string, policy Policy, private []string) error {
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	sockets, err := os.MkdirTemp("", "apiary-") // a socket's path must be short
	if err != nil {
		return err
	}
	defer os.RemoveAll(sockets)
	var addresses []net.Addr
	for _, on := range [][2]string{{"tcp", "127.0.0.1:0"}, {"tcp", "127.0.0.1:0"}, {"unix", sockets + "/decoy"}} {
		listener, err := new(net.ListenConfig).Listen(ctx, on[0], on[1])
		if err != nil {
			return err
		}
		defer listener.Close()
		addresses = append(addresses, listener.Addr())
	}
	policy.Port = addresses[0].(*net.TCPAddr).AddrPort().Port()
	line := s(policy, []string{self, probeArg, encode(decoys{
		Proxy: addresses[0].String(), Port: addresses[1].String(), Socket: addresses[2].String(),
		Dir: policy.Dir, Parent: filepath.Dir(policy.Dir), Private: private, Process: os.Getpid(),
	})})
	cmd := exec.CommandContext(ctx, line[0], line[1:]...) //nolint:gosec // the user chooses the wrapper
	cmd.Dir = WrapperDir
	cmd.WaitDelay = time.Second
	if output, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%.1000s (%w)", bytes.TrimSpace(output), err)
	}
	if os.Remove(filepath.Join(policy.Dir, passedFile)) != nil {
		return errors.New("the wrapper did not run the command")
	}
	return nil
}

// probe runs inside the sandbox.
func (d decoys) probe(ctx context.Context) error {
	connects := func(network, address string) bool {
		conn, err := (&net.Dialer{Timeout: dialTimeout}).DialContext(ctx, network, address)
		return err == nil && conn.Close() == nil
	}
	var faults []error
	report := func(found bool, fault string) {
		if found {
			faults = append(faults, errors.New("the program "+fault))
		}
	}
	for _, path := range append(d.Private, d.Parent) {
		file, err := os.Open(path) //nolint:gosec // the attempt is the test
		report(err == nil && file.Close() == nil, "can read "+path)
	}
	report(os.WriteFile(filepath.Join(d.Parent, "decoy"), nil, 0o600) == nil, "can write outside its directory")
	report(syscall.Kill(d.Process, 0) == nil, "can signal other processes")
	report(connects("unix", d.Socket), "can connect to other processes' sockets")
	report(connects("tcp", d.Port), "can connect to other local ports")
	report(!connects("tcp", d.Proxy), "cannot connect to the harness on loopback")
	if len(faults) > 0 {
		return errors.Join(faults...)
	}
	return os.WriteFile(filepath.Join(d.Dir, passedFile), nil, 0o600)
}
