package main

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"strings"
)

// replica is a running instance of the shop service.
type replica struct {
	name, url string
	cmd       *exec.Cmd
}

// startReplica starts a replica and returns once it is listening.
func startReplica(ctx context.Context, name, database, servicesURL string) (*replica, error) {
	exe, err := os.Executable()
	if err != nil {
		return nil, err
	}

	cmd := exec.CommandContext(ctx, exe, "serve")
	cmd.Env = append(os.Environ(), "POD_NAME="+name, "DATABASE_URL="+database, "ADDRESS=127.0.0.1:0", "TAKEOVER_AFTER=3s",
		"PAYMENTS_URL="+servicesURL+"/payments/"+name, "PAYMENTS_KEY=secret", "MAIL_URL="+servicesURL+"/mail/"+name)
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	out, err := cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	if err := cmd.Start(); err != nil {
		return nil, err
	}

	address, err := bufio.NewReader(out).ReadString('\n')
	if err != nil {
		_ = cmd.Wait() // Its stderr is more useful than its exit status.
		return nil, fmt.Errorf("%s did not start: %s", name, stderr.String())
	}
	return &replica{name, "http://" + strings.TrimSpace(address), cmd}, nil
}

// kill ends the process with SIGKILL.
func (r *replica) kill() {
	_ = r.cmd.Process.Kill() // it may have exited already
	_ = r.cmd.Wait()
}

// order submits an order, as a customer's browser would.
func (r *replica) order(ctx context.Context, o order) error {
	body, err := json.Marshal(o)
	if err != nil {
		return err
	}

	req, err := http.NewRequestWithContext(ctx, http.MethodPost, r.url+"/orders", bytes.NewReader(body))
	if err != nil {
		return err
	}

	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusAccepted {
		return fmt.Errorf("order %s: %s", o.ID, resp.Status)
	}
	return nil
}
