// Command sidewriter measures the latency of durable inserts beside a job. The inserts have a fixed rate, and each counts from its
// planned start, so a stall counts for all the inserts that it delays.
//
//	JOB | SELVEDGE_API_KEY=KEY sidewriter URL
//
// It stops when its input ends, and prints its figures as the members of a JSON object.
package main

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync"
	"time"
)

const interval = 20 * time.Millisecond

func main() {
	if len(os.Args) != 2 {
		fmt.Fprintln(os.Stderr, "usage: JOB | sidewriter URL")
		os.Exit(2)
	}
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		_, _ = io.Copy(io.Discard, os.Stdin) // an error ends the input too
	}()
	client := &http.Client{Transport: &http.Transport{MaxConnsPerHost: 64, MaxIdleConnsPerHost: 64}}
	var (
		inserts sync.WaitGroup
		mu      sync.Mutex
		ms      []float64
		failed  int
	)
	for planned, running := time.Now(), true; running; planned = planned.Add(interval) {
		start := planned
		inserts.Go(func() {
			err := insert(client, os.Args[1])
			mu.Lock()
			defer mu.Unlock()
			if ms = append(ms, time.Since(start).Seconds()*1000); err != nil {
				failed++
				fmt.Fprintln(os.Stderr, err)
			}
		})
		select {
		case <-ended:
			running = false
		case <-time.After(time.Until(planned.Add(interval))):
		}
	}
	inserts.Wait()
	slices.Sort(ms)
	fmt.Printf(`"writes":%d,"failed":%d,"p99_ms":%.2f,"max_ms":%.2f`+"\n", len(ms), failed, ms[len(ms)*99/100], ms[len(ms)-1])
}

func insert(client *http.Client, url string) error {
	request, err := http.NewRequest(http.MethodPost, url+"?waitForSync=true", strings.NewReader(`{"n":1}`))
	if err != nil {
		return err
	}
	request.Header.Set("Authorization", "apikey "+os.Getenv("SELVEDGE_API_KEY"))
	reply, err := client.Do(request)
	if err != nil {
		return err
	}
	defer reply.Body.Close()
	body, err := io.ReadAll(reply.Body)
	if err == nil && reply.StatusCode >= http.StatusMultipleChoices {
		err = fmt.Errorf("%s: %s", reply.Status, body)
	}
	return err
}
