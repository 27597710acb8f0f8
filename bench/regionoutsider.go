package bench

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/node"
)

// These workloads measure the cost of data residency. A region holds rows that only certain locations, its members, may store. Any other
// location is an outsider: under the policy "forward" it passes requests for those rows on to a member. The workloads measure the
// outsider's I/O and processor time, and the latency that forwarding adds.

const outsiderRequests = 21 // requests of each kind; the median is reported

// outsider sends plain HTTP requests to a location outside the region. Package client would send them straight to a member.
type outsider struct {
	url string
	pid int // if it has its own process
}

func (o outsider) request(ctx context.Context, method, path, body string, result any) error {
	request, err := http.NewRequestWithContext(ctx, method, o.url+"/_fabric/_system/_api"+path, strings.NewReader(body))
	if err != nil {
		return err
	}
	request.Header.Set("Authorization", "apikey "+rootKey)
	reply, err := http.DefaultClient.Do(request)
	if err != nil {
		return err
	}
	text, err := io.ReadAll(reply.Body)
	if err = errors.Join(err, reply.Body.Close()); err != nil {
		return err
	}
	if reply.StatusCode >= http.StatusMultipleChoices {
		return fmt.Errorf("%s %s: %s", method, path, text)
	}
	return json.Unmarshal(text, result)
}

// read fetches the first order, whose key has the form REGION:CUSTOMER:ORDER.
func (o outsider) read(ctx context.Context) error {
	var doc struct{ Customer string }
	err := o.request(ctx, http.MethodGet, "/document/"+placedOrders+"/"+primaryRegion+":c0:0", "", &doc)
	if err == nil && doc.Customer != primaryRegion+":c0" {
		err = fmt.Errorf("the first order belongs to customer %q", doc.Customer)
	}
	return err
}

// aggregate counts the orders by status, and checks the total.
func (o outsider) aggregate(ctx context.Context, want int64) error {
	var reply struct{ Result []int64 }
	err := o.request(ctx, http.MethodPost, "/cursor", `{"query":"FOR o IN orders COLLECT s = o.status WITH COUNT INTO n RETURN n"}`, &reply)
	var total int64
	for _, n := range reply.Result {
		total += n
	}
	if err == nil && (total != want || len(reply.Result) != orderStatuses) {
		err = fmt.Errorf("the counts are %v, want %d orders in %d groups", reply.Result, want, orderStatuses)
	}
	return err
}

// usage returns the bytes that the process has read and written, on sockets and files, and its processor time in milliseconds.
// It sums the threads' times, because the process's own counter has steps of 10 ms.
func (o outsider) usage() (bytes, cpuMs float64, err error) {
	scan := func(path, format string, into ...any) {
		text, failed := os.ReadFile(path)
		if failed == nil {
			_, failed = fmt.Sscanf(string(text), format, into...)
		}
		err = errors.Join(err, failed)
	}
	threads, err := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/schedstat", o.pid))
	if len(threads) == 0 {
		return 0, 0, errors.Join(err, errors.New("this workload needs Linux with scheduler statistics"))
	}
	var read, written, nanoseconds float64
	for _, path := range threads {
		scan(path, "%f", &nanoseconds)
		cpuMs += nanoseconds / 1e6
	}
	scan(fmt.Sprintf("/proc/%d/io", o.pid), "rchar: %f\nwchar: %f", &read, &written)
	return read + written, cpuMs, err
}

// sample runs work, and records the bytes and the processor time that the outsider's process used during it.
func (o outsider) sample(all samples, name string, work func() error) error {
	bytesBefore, cpuBefore, err := o.usage()
	if err = errors.Join(err, work()); err != nil {
		return err
	}
	bytes, cpuMs, err := o.usage()
	all.add(name+"_bytes", bytes-bytesBefore)
	all.add(name+"_cpu_ms", cpuMs-cpuBefore)
	return err
}

// regionOutsider measures what a region's queries and writes cost an outsider. The outsider has its own process, and all other locations form the region.
func regionOutsider(ctx context.Context, r *regionRun) error {
	if r.WAN != "none" {
		return errors.New("delays to another process cannot be emulated: leave --wan out")
	}
	dir, port := filepath.Join(r.Dir, r.own), r.Port+r.Locations // r.own is the temporary data folder, used if r.Dir is empty
	file := filepath.Join(dir, "outsider.yaml")
	text := fmt.Sprintf("location:\n  name: outsider\ndata: %q\nhttp:\n  listen: 127.0.0.1:%d\nmesh:\n  listen: 127.0.0.1:%d\n  key: %s\n  join: [\"127.0.0.1:%d\"]\n",
		filepath.Join(dir, "outsider"), port+1, port, meshKey, r.Port)
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		return err
	}
	process := exec.Command(r.Program, "serve", "--config", file)
	process.Stderr = os.Stderr
	if err := process.Start(); err != nil {
		return err
	}
	defer func() { _, _ = process.Process.Kill(), process.Wait() }() // its data is not used again
	o := outsider{fmt.Sprintf("http://127.0.0.1:%d", port+1), process.Process.Pid}
	if err := awaitReady(o.url+"/_api/health/ready", time.Now().Add(catchUpTimeout)); err != nil {
		return err
	}
	region := client.Region{Name: primaryRegion, Locations: r.names, Outside: "forward"}
	if _, err := r.createRegions(ctx, region); err != nil {
		return err
	}
	all, members := samples{}, r.members(region)
	defer all.report(&r.result)
	written, err := o.sampleAggregates(ctx, all, members)
	if err != nil {
		return err
	}
	time.Sleep(r.Warmup)
	load := Options{Writers: r.Writers, Duration: r.Duration}
	for range regionRounds {
		idleErr := o.sample(all, "idle", func() error { time.Sleep(r.Duration); return nil })
		loadErr := o.sample(all, "loaded", func() error {
			n, err := closedLoop(load, &Result{}, func(i int64) error { return members[int(i)%len(members)].insert(ctx, written+i) })
			written += n
			all.add("writes", float64(n))
			return err
		})
		if err := errors.Join(idleErr, loadErr); err != nil {
			return err
		}
		if err := awaitCount(ctx, members, written); err != nil {
			return err
		}
	}
	return o.aggregate(ctx, written)
}

// sampleAggregates measures one aggregate over some rows and over ten times as many, and returns the number of rows.
func (o outsider) sampleAggregates(ctx context.Context, all samples, members []replica) (written int64, err error) {
	for _, rows := range []int64{1000, 10_000} {
		if err := members[0].fill(ctx, written, rows); err != nil {
			return 0, err
		}
		written = rows
		query := func() error { return o.aggregate(ctx, rows) }
		err = errors.Join(awaitCount(ctx, members, rows), awaitSuccess(query))
		for i := 0; err == nil && i < outsiderRequests; i++ {
			err = o.sample(all, fmt.Sprint("aggregate_", rows), query)
		}
		if err != nil {
			return 0, err
		}
	}
	return written, nil
}

// regionForward measures how much longer than one WAN round trip a forwarded request takes. The first location is the outsider. Each of
// the others is the only member of a region with 1,000 orders.
func regionForward(ctx context.Context, r *regionRun) error {
	const rows = 1000
	wan, err := node.ParseWAN(r.WAN)
	if err != nil || wan.Measured {
		return errors.New("--wan: want none, or a round trip in milliseconds")
	}
	var regions []client.Region
	for i, name := range r.names[1:] {
		regions = append(regions, client.Region{Name: fmt.Sprint("r", i), Locations: []string{name}, Outside: "forward"})
	}
	regions[0].Name = primaryRegion
	_, err = r.createRegions(ctx, regions...)
	for i := 0; err == nil && i < len(regions); i++ {
		err = r.members(regions[i])[0].fill(ctx, 0, rows)
	}
	o, all := outsider{url: r.nodes[0].URL()}, samples{}
	for name, request := range map[string]func() error{
		"read":      func() error { return o.read(ctx) },
		"aggregate": func() error { return o.aggregate(ctx, rows*int64(len(regions))) },
	} {
		for i := 0; err == nil && i < outsiderRequests; i++ {
			began := time.Now()
			err = request()
			all.add(name+"_over_round_trip_ms", (time.Since(began)-wan.RoundTrip).Seconds()*1000)
		}
	}
	all.report(&r.result)
	return err
}
