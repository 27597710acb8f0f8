// Command mqttload puts the same load on any MQTT broker on 127.0.0.1, for bench/peers/mosquitto.sh.
//
// It speaks MQTT 3.1.1 with QoS 1 and payloads of 128 bytes. It prints its metrics as one JSON object: rates per second,
// latencies in milliseconds. On a refusal, a closed connection, or a missing, repeated or reordered delivery, it exits with
// status 1 and prints no metrics.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/selvedge-db/selvedge/internal/env"
)

// load is one run of a workload.
type load struct {
	port, clients, window int
	password              string
	persistent            bool
	warmup, duration      time.Duration

	ctx       context.Context // ends with the first failure
	fail      context.CancelCauseFunc
	completed atomic.Int64 // acknowledged messages, or deliveries in a fan-out
	measuring atomic.Bool

	mu        sync.Mutex
	latencies []time.Duration
}

func main() {
	var l load
	flag.IntVar(&l.port, "port", 1883, "port of the broker")
	flag.StringVar(&l.password, "password", "", "password of the user apikey")
	flag.IntVar(&l.clients, "clients", 64, "publishers, or subscribers in a fan-out")
	flag.IntVar(&l.window, "window", 1, "messages that a publisher has in flight")
	flag.BoolVar(&l.persistent, "persistent", false, "the subscribers of a fan-out have persistent sessions")
	flag.DurationVar(&l.warmup, "warmup", 2*time.Second, "time before the measurement")
	flag.DurationVar(&l.duration, "duration", 10*time.Second, "measured time")
	flag.Parse()
	if err := l.run(flag.Arg(0)); err != nil {
		fmt.Fprintln(os.Stderr, "mqttload:", err)
		os.Exit(1)
	}
}

func (l *load) run(name string) error {
	workload := map[string]func() (map[string]float64, error){"fleet": l.fleet, "publish": l.publish, "fan-out": l.fanOut}[name]
	switch {
	case workload == nil:
		return fmt.Errorf("unknown workload %q: name fleet, publish or fan-out after the flags", name)
	case l.clients < 1 || l.window < 1 || l.duration <= 0:
		return errors.New("-clients, -window and -duration must be positive")
	}
	l.ctx, l.fail = context.WithCancelCause(context.Background())
	defer l.fail(nil)
	metrics, err := workload()
	if err != nil {
		return err
	}
	return json.NewEncoder(os.Stdout).Encode(metrics)
}

// start runs a client until the program ends. An error fails the run.
func (l *load) start(client func() error) {
	go func() {
		if err := client(); err != nil {
			l.fail(err)
		}
	}()
}

// recordAck counts an acknowledged message whose latency began at the given time.
func (l *load) recordAck(began time.Time) {
	l.completed.Add(1)
	if l.measuring.Load() {
		took := time.Since(began)
		l.mu.Lock()
		l.latencies = append(l.latencies, took)
		l.mu.Unlock()
	}
}

// measure watches the running clients for the warm-up and the measured time.
func (l *load) measure() (map[string]float64, error) {
	if env.Sleep(l.ctx, env.RealClock(), l.warmup) != nil {
		return nil, context.Cause(l.ctx)
	}
	l.measuring.Store(true)
	began, before, processor := time.Now(), l.completed.Load(), env.ProcessorTime()
	if env.Sleep(l.ctx, env.RealClock(), l.duration) != nil {
		return nil, context.Cause(l.ctx)
	}
	l.measuring.Store(false)
	total, seconds := l.completed.Load(), time.Since(began).Seconds()
	if total == before {
		return nil, errors.New("the broker handled no message in the measured time")
	}
	metrics := map[string]float64{"per_second": float64(total-before) / seconds, "completed": float64(total), "clients": float64(l.clients),
		"client_cpu_seconds": (env.ProcessorTime() - processor).Seconds()}
	l.mu.Lock()
	defer l.mu.Unlock()
	if n := len(l.latencies); n > 0 {
		slices.Sort(l.latencies)
		metrics["p50_ms"], metrics["p99_ms"] = l.latencies[n/2].Seconds()*1000, l.latencies[n*99/100].Seconds()*1000
	}
	return metrics, nil
}
