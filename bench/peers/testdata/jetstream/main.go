// Command jetstream measures NATS JetStream for the comparison in
// docs/benchmarks.md. It runs an embedded server with one file stream and a TCP
// client in the same process, as the workloads of `selvedge bench` do. It is a
// separate module, so that the product does not depend on it.
//
// usage: jetstream [-sync always] [-duration 10s] [-warmup 2s] [-messages
// 1000000] [-data FOLDER] publish|replay
package main

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"log"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

const (
	batchSize    = 100
	messageBytes = 128
)

type options struct {
	duration, warmup time.Duration
	always           bool
	messages         int
	writers          int
	data             string
}

func main() {
	var o options
	sync := flag.String("sync", "lazy", "lazy (the default of JetStream) or always")
	flag.DurationVar(&o.duration, "duration", 10*time.Second, "measured time")
	flag.DurationVar(&o.warmup, "warmup", 2*time.Second, "time before it")
	flag.IntVar(&o.messages, "messages", 1_000_000, "messages of the stream that is replayed")
	flag.IntVar(&o.writers, "writers", 16, "publishers, each with a batch of 100 under way")
	flag.StringVar(&o.data, "data", ".", "folder on a disk")
	flag.Parse()
	o.always = *sync == "always"
	run := map[string]func(context.Context, *options, jetstream.JetStream, map[string]float64) error{"publish": publish, "replay": replay}[flag.Arg(0)]
	if run == nil {
		log.Fatal("usage: jetstream [flags] publish|replay")
	}
	metrics := map[string]float64{}
	if err := withServer(&o, func(ctx context.Context, js jetstream.JetStream) error { return run(ctx, &o, js, metrics) }); err != nil {
		log.Fatal(err)
	}
	name := "jetstream-" + flag.Arg(0)
	if o.always {
		name += "-always"
	}
	text, err := json.Marshal(map[string]any{"name": name, "figures": metrics, "notes": map[string]string{
		"durability": map[bool]string{true: "file storage, sync_interval: always", false: "file storage, synced every 2 minutes (default)"}[o.always],
		"version":    server.VERSION,
	}})
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(string(text))
}

// withServer starts a server and calls do with a client of it.
func withServer(o *options, do func(context.Context, jetstream.JetStream) error) (err error) {
	dir, err := os.MkdirTemp(o.data, "jetstream-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	s, err := server.NewServer(&server.Options{Host: "127.0.0.1", Port: server.RANDOM_PORT, JetStream: true, StoreDir: dir, SyncAlways: o.always, NoLog: true, NoSigs: true})
	if err != nil {
		return err
	}
	s.Start()
	defer func() { s.Shutdown(); s.WaitForShutdown() }()
	if !s.ReadyForConnections(10 * time.Second) {
		return errors.New("the server did not start")
	}
	c, err := nats.Connect(s.ClientURL())
	if err != nil {
		return err
	}
	defer c.Close()
	js, err := jetstream.New(c, jetstream.WithPublishAsyncMaxPending(batchSize*o.writers))
	if err != nil {
		return err
	}
	ctx := context.Background()
	if _, err = js.CreateStream(ctx, jetstream.StreamConfig{Name: "events", Subjects: []string{"events"}, Storage: jetstream.FileStorage}); err != nil {
		return err
	}
	return do(ctx, js)
}

func cpu() float64 {
	var u syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &u)
	return float64(u.Utime.Nano()+u.Stime.Nano()) / 1e9
}

// batch publishes 100 messages and waits until all are acknowledged.
func batch(js jetstream.JetStream, payload []byte) error {
	var acks [batchSize]jetstream.PubAckFuture
	for i := range acks {
		var err error
		if acks[i], err = js.PublishAsync("events", payload, jetstream.WithStallWait(time.Minute)); err != nil {
			return err
		}
	}
	for _, a := range acks {
		select {
		case <-a.Ok():
		case err := <-a.Err():
			return err
		}
	}
	return nil
}

func publish(ctx context.Context, o *options, js jetstream.JetStream, metrics map[string]float64) error {
	var done atomic.Int64
	var stop atomic.Bool
	var group sync.WaitGroup
	failed := make(chan error, o.writers)
	for range o.writers {
		group.Go(func() {
			payload := make([]byte, messageBytes)
			for !stop.Load() {
				if err := batch(js, payload); err != nil {
					failed <- err
					return
				}
				done.Add(batchSize)
			}
		})
	}
	time.Sleep(o.warmup)
	began, cpuBefore, before := time.Now(), cpu(), done.Load()
	time.Sleep(o.duration)
	n := float64(done.Load() - before)
	metrics["messages_per_second"] = n / time.Since(began).Seconds()
	metrics["cpu_us_per_message"] = (cpu() - cpuBefore) * 1e6 / n
	stop.Store(true)
	group.Wait()
	select {
	case err := <-failed:
		return err
	default:
	}
	s, err := js.Stream(ctx, "events")
	if err != nil {
		return err
	}
	metrics["acknowledged"], metrics["counted"] = float64(done.Load()), float64(s.CachedInfo().State.Msgs)
	return nil
}

func replay(ctx context.Context, o *options, js jetstream.JetStream, metrics map[string]float64) error {
	payload := make([]byte, messageBytes)
	for range (o.messages + batchSize - 1) / batchSize {
		if err := batch(js, payload); err != nil {
			return err
		}
	}
	read, began, cpuBefore := 0, time.Now(), cpu()
	for time.Since(began) < o.duration {
		c, err := js.OrderedConsumer(ctx, "events", jetstream.OrderedConsumerConfig{})
		if err != nil {
			return err
		}
		messages, err := c.Messages(jetstream.PullMaxMessages(10_000))
		if err != nil {
			return err
		}
		for range o.messages {
			if _, err := messages.Next(); err != nil {
				return err
			}
		}
		messages.Stop()
		read += o.messages
	}
	metrics["messages_per_second"] = float64(read) / time.Since(began).Seconds()
	metrics["cpu_us_per_message"] = (cpu() - cpuBefore) * 1e6 / float64(read)
	return nil
}
