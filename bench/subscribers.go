package bench

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"time"

	"github.com/coder/websocket"
)

const subscriberCount = 10_000

// subscribers measures the memory of a location whose stream is read over 10,000 WebSockets. It also times how long one message
// takes to reach them all.
func subscribers(o Options) (r Result, err error) {
	r.Name = "subscribers"
	dir, tempDir, err := folder(o.Dir)
	if err != nil {
		return r, err
	}
	if tempDir != "" {
		defer func() { err = errors.Join(err, os.RemoveAll(tempDir)) }()
	}
	url := fmt.Sprintf("http://127.0.0.1:%d", o.Port)
	file := filepath.Join(dir, "fra.yaml")
	config := fmt.Sprintf("location:\n  name: fra\ndata: %s\nroot-key: %s\nroot-password: bench\nhttp:\n  listen: 127.0.0.1:%d\nmesh:\n  listen: 127.0.0.1:%d\n  key: %s\n  create: true\nlimits:\n  connections: %d\n",
		filepath.Join(dir, "fra"), rootKey, o.Port, o.Port+100, meshKey, 2*subscriberCount)
	if err := os.WriteFile(file, []byte(config), 0o600); err != nil {
		return r, err
	}
	server := exec.Command(o.Program, "serve", "--config", file)
	server.Stderr = os.Stderr
	if err := server.Start(); err != nil {
		return r, err
	}
	defer func() { err = errors.Join(err, server.Process.Signal(syscall.SIGTERM), server.Wait()) }()
	if err := awaitReady(url+"/_api/health/ready", time.Now().Add(30*time.Second)); err != nil {
		return r, err
	}
	return r, measureSubscribers(&r, server.Process.Pid, url)
}

// measureSubscribers records the resident memory of a process before the subscribers connect, while they are idle, and after one message.
func measureSubscribers(r *Result, pid int, url string) error {
	client := httpClient()
	defer client.CloseIdleConnections()
	var reply bytes.Buffer
	if err := doRequest(client, "POST", url+streamsPath, nil, &reply); err != nil {
		return err
	}
	before, _, err := memory(pid)
	if err != nil {
		return err
	}
	sockets := make([]*websocket.Conn, 0, subscriberCount)
	defer func() {
		for _, s := range sockets {
			_ = s.CloseNow()
		}
	}()
	for range subscriberCount {
		s, err := dial(url, "reader", "?messageId=latest")
		if err != nil {
			return fmt.Errorf("subscriber %d: %w", len(sockets), err)
		}
		sockets = append(sockets, s)
	}
	idle, _, err := memory(pid)
	if err != nil {
		return err
	}
	began := time.Now()
	if err := doRequest(client, "POST", url+streamsPath+"/publish", benchPayload(1), &reply); err != nil {
		return err
	}
	for _, s := range sockets {
		if _, _, err := s.Read(context.Background()); err != nil {
			return fmt.Errorf("a subscriber got nothing: %w", err)
		}
	}
	r.set("ms_until_all_have_a_message", float64(time.Since(began).Microseconds())/1000)
	after, _, err := memory(pid)
	r.set("subscribers", subscriberCount)
	r.set("resident_before_mib", before)
	r.set("resident_mib", idle)
	r.set("resident_after_a_message_mib", after)
	return err
}
