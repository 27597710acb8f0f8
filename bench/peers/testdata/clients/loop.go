package main

import (
	"bytes"
	"context"
	"errors"
	"os"
	"path/filepath"
	"runtime/pprof"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// closedLoop repeats call on each caller's goroutine. The first error fails the run.
func closedLoop(o *options, call func() error) (metrics, error) {
	if o.profile != "" {
		file, err := os.Create(o.profile)
		if err != nil {
			return nil, err
		}
		defer file.Close()
		if err := pprof.StartCPUProfile(file); err != nil {
			return nil, err
		}
		defer pprof.StopCPUProfile()
	}
	running, stop := context.WithCancel(context.Background())
	failures := make(chan error, o.callers)
	var done atomic.Int64
	var group sync.WaitGroup
	for range o.callers {
		group.Go(func() {
			for running.Err() == nil {
				if err := call(); err != nil {
					failures <- err
					stop()
					return
				}
				done.Add(1)
			}
		})
	}
	sampleAfter := func(d time.Duration) sample {
		select {
		case <-time.After(d):
		case <-running.Done():
		}
		used := processorTimes()
		return sample{time.Now(), done.Load(), used[os.Getpid()], used[o.serverPID]}
	}
	first := sampleAfter(o.warmup)
	last := sampleAfter(o.duration)
	stop()
	group.Wait()
	if len(failures) > 0 {
		return nil, <-failures
	}
	calls := float64(last.calls - first.calls)
	if calls == 0 {
		return nil, errors.New("no call finished; raise -duration")
	}
	result := metrics{
		"per_second":    calls / last.at.Sub(first.at).Seconds(),
		"client_cpu_us": float64((last.client - first.client).Microseconds()) / calls,
	}
	if o.serverPID != 0 {
		result["server_cpu_us"] = float64((last.server - first.server).Microseconds()) / calls
	}
	return result, nil
}

type sample struct {
	at             time.Time
	calls          int64
	client, server time.Duration
}

// processorTimes returns the processor time of each process together with its children, because PostgreSQL has one for each connection.
func processorTimes() map[int]time.Duration {
	const tick = 10 * time.Millisecond
	used := map[int]time.Duration{}
	paths, _ := filepath.Glob("/proc/[0-9]*/stat")
	for _, path := range paths {
		stat, err := os.ReadFile(path)
		if err != nil {
			continue // the process has ended
		}
		fields := strings.Fields(string(stat[bytes.LastIndexByte(stat, ')')+1:]))
		pid, _ := strconv.Atoi(filepath.Base(filepath.Dir(path)))
		parent, _ := strconv.Atoi(fields[1])
		for _, field := range fields[11:15] { // utime, stime, cutime, cstime
			ticks, _ := strconv.Atoi(field)
			used[pid] += time.Duration(ticks) * tick
			used[parent] += time.Duration(ticks) * tick
		}
	}
	return used
}
