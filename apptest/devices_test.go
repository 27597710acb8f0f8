package apptest

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/internal/testsize"
)

// Each device sends a reading in the second minute of an hour, another in the seventh, and a receipt in the fourteenth. So it
// has totals in three hopping windows, and its receipt joins the second reading only. Messages with negative device numbers
// only advance event time.
const devicesProgram = `@App:language('2') @App:placement('key') @App:lateness('2 hours')
CREATE STREAM readings (device LONG, v LONG); CREATE STREAM receipts (device LONG, v LONG);
INSERT INTO totals SELECT device, windowStart() AS since, count() AS n, sum(v) AS v FROM readings[device >= 0] WINDOW HOPPING_TIME(10 min, 5 min) GROUP BY device;
INSERT INTO pairs SELECT a.device AS device, a.v + b.v AS v
FROM readings[device >= 0] WINDOW SLIDING_TIME(10 min) AS a JOIN receipts[device >= 0] WINDOW SLIDING_TIME(10 min) AS b ON a.device == b.device;`

const (
	devicesHour  = 1_600_002_000_000 // Unix milliseconds
	minuteMs     = 60_000
	deviceBatch  = 1000
	clockDevices = 300 // enough keys to reach every partition
	maxResident  = 1 << 30
)

// deviceRound is one message of each device.
type deviceRound struct {
	stream string
	minute int64
}

func (r deviceRound) value(device int64) int64 { return device%1009*r.minute + r.minute*r.minute }

type deviceRow struct{ Device, Since, N, V int64 }

// devicePlanet is a cluster of three server processes to which devices publish.
type devicePlanet struct {
	*planetOfProcesses
	devices int64
	timeout time.Duration
}

// TestManyDevices checks a pipeline's totals and join for each device across a network partition, a crash and an eviction.
// SELVEDGE_TEST_DEVICES sets the number of devices.
func TestManyDevices(t *testing.T) {
	testsize.Long(t)
	t.Parallel()
	m, links := newDistantMesh(t, []string{"GOGC=", "GOMEMLIMIT="}) // memory is measured with the defaults of a server
	p := &devicePlanet{planetOfProcesses: m, devices: 100_000}
	if text := os.Getenv("SELVEDGE_TEST_DEVICES"); text != "" {
		var err error
		p.devices, err = strconv.ParseInt(text, 10, 64)
		must(t, err)
	}
	p.timeout = patience * time.Duration(1+max(1, p.devices/100_000))
	p.deploy()
	const fra, syd, tok = 0, 1, 2
	first, second, receipt := deviceRound{"readings", 1}, deviceRound{"readings", 6}, deviceRound{"receipts", 13}
	half := p.devices / 2

	p.publish(first, 0, half, fra, syd, tok)()
	links.setCut(true)
	published := p.publish(first, half, p.devices, fra, syd, tok)
	wait(time.Second)
	links.setCut(false)
	published()

	p.publish(second, 0, half, fra, syd, tok)()
	published = p.publish(second, half, p.devices, fra, syd, tok)
	wait(100 * time.Millisecond) // some requests are committed, and wait for their second copy
	p.kill(syd)
	p.launch(syd)
	published()

	p.publish(receipt, 0, half, fra, syd, tok)()
	p.kill(tok)
	published = p.publish(receipt, half, p.devices, fra, syd)
	until(t, "the eviction", func() string { return errorText(at(t, p.port).Evict(t.Context(), "tok")) })
	published()

	for _, stream := range []string{"readings", "receipts"} {
		for _, location := range []int{fra, syd} {
			p.publish(deviceRound{stream, 24 * 60}, -clockDevices, 0, location)()
		}
	}
	p.awaitCounts(3*p.devices+4*clockDevices, 4*p.devices)
	p.checkRows(fra, "totals", func(d int64) []deviceRow {
		return []deviceRow{{d, devicesHour - 5*minuteMs, 1, first.value(d)}, {d, devicesHour, 2, first.value(d) + second.value(d)}, {d, devicesHour + 5*minuteMs, 1, second.value(d)}}
	})
	p.checkRows(syd, "pairs", func(d int64) []deviceRow { return []deviceRow{{Device: d, V: second.value(d) + receipt.value(d)}} })
	p.names = p.names[:tok]
	untilWithin(t, p.timeout, "equal digests", p.digestsDiffer)
	p.kill(fra)
	p.kill(syd)
}

func errorText(err error) string {
	if err != nil {
		return err.Error()
	}
	return ""
}

// deploy starts the locations, deploys the pipeline, and waits until each location owns some of its partitions (slices).
func (p *devicePlanet) deploy() {
	for i := range p.names {
		p.launch(i)
	}
	for _, process := range p.processes {
		process.waitReady()
	}
	c := at(p.t, p.port)
	_, err := c.DeployPipelineWith(p.t.Context(), "devices", devicesProgram, client.PipelineOptions{Locations: p.names})
	must(p.t, err)
	until(p.t, "the slices spread", func() string {
		info, err := c.Pipeline(p.t.Context(), "devices")
		owners := map[string]bool{}
		for _, s := range info.Slices {
			owners[s.Home] = true
		}
		if len(owners) < len(p.names) {
			return fmt.Sprint(owners, err)
		}
		return ""
	})
}

// publish sends the messages of the devices in [from, to) to some locations in turn. The function that it returns waits for them.
func (p *devicePlanet) publish(r deviceRound, from, to int64, locations ...int) (published func()) {
	var senders sync.WaitGroup
	p.t.Cleanup(senders.Wait)
	count := int64(6 * len(locations)) // each request waits for a distant location
	for sender := range count {
		senders.Go(func() {
			for first := from + sender*deviceBatch; first < to && !p.t.Failed(); first += count * deviceBatch {
				var body []byte
				for d := first; d < min(first+deviceBatch, to); d++ {
					body = fmt.Appendf(body, `,{"key":"device-%d","eventTime":%d,"value":{"device":%[1]d,"v":%[3]d}}`, d, devicesHour+r.minute*minuteMs+d%minuteMs, r.value(d))
				}
				body[0] = '['
				location := locations[int(sender)%len(locations)]
				p.send(location, r.stream, fmt.Sprintf("%s-%d-%d-%d", r.stream, r.minute, first, location), append(body, ']'))
			}
		})
	}
	return func() {
		if senders.Wait(); p.t.Failed() {
			p.t.FailNow()
		}
	}
}

// send repeats a request under one idempotency key until two locations have its messages.
func (p *devicePlanet) send(location int, stream, key string, body []byte) {
	attempt := func() error {
		request, err := http.NewRequestWithContext(p.t.Context(), http.MethodPost, url(p.port+location)+"/_api/streams/"+stream+"/messages", bytes.NewReader(body))
		if err != nil {
			return err
		}
		request.Header = http.Header{"Authorization": {"apikey " + apiKey}, "Selvedge-Durability": {"2"}, "Idempotency-Key": {key}}
		reply, err := http.DefaultClient.Do(request)
		if err != nil {
			return err
		}
		defer func() { _ = reply.Body.Close() }()
		if text, err := io.ReadAll(reply.Body); err != nil || reply.StatusCode != http.StatusAccepted {
			return fmt.Errorf("%s: %.300s %s", reply.Status, text, errorText(err))
		}
		return nil
	}
	for began, err := time.Now(), attempt(); err != nil && !p.t.Failed(); err = attempt() {
		if pauseAfter(began); time.Since(began) > p.timeout {
			p.t.Errorf("publishing %s: %v", key, err)
		}
	}
}

// kill ends a location with SIGKILL, and checks its peak resident memory.
func (p *devicePlanet) kill(location int) {
	status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", p.processes[location].cmd.Process.Pid))
	p.processes[location].kill()
	ended := p.processes[location].cmd.ProcessState
	peak := ended.SysUsage().(*syscall.Rusage).Maxrss
	if _, kib, linux := strings.Cut(string(status), "VmHWM:"); linux { // there Maxrss includes the memory of the parent process
		_, err := fmt.Sscan(kib, &peak)
		must(p.t, err)
		peak <<= 10
	}
	p.t.Logf("%s: at most %d MiB resident, %.1f s of processor time", p.names[location], peak>>20, (ended.UserTime() + ended.SystemTime()).Seconds())
	if peak > maxResident {
		p.t.Errorf("%s needed more than %d MiB", p.names[location], maxResident>>20)
	}
}

func (p *devicePlanet) awaitCounts(events, rows int64) {
	c := at(p.t, p.port)
	untilWithin(p.t, p.timeout, "the pipeline ends", func() string {
		info, err := c.Pipeline(p.t.Context(), "devices")
		if info.Text = ""; info.Late+info.Faults > 0 || info.Events > events || info.Rows > rows {
			p.t.Fatalf("want %d events and %d rows: %+v", events, rows, info)
		}
		if info.Events < events || info.Rows < rows {
			return fmt.Sprintf("%+v, %v", info, err)
		}
		return ""
	})
}

// checkRows reads a stream, which must have exactly the rows of each device, in their order.
func (p *devicePlanet) checkRows(location int, stream string, rowsOf func(device int64) []deviceRow) {
	s, seen := at(p.t, p.port+location).Stream(stream), make([]int, p.devices)
	for missing, after := int(p.devices)*len(rowsOf(0)), "earliest"; ; {
		messages, next, err := s.Read(p.t.Context(), after, 1000, time.Duration(min(missing, 1))*time.Minute)
		if must(p.t, err); len(messages) == 0 {
			if missing > 0 {
				p.t.Fatalf("%s lacks %d rows", stream, missing)
			}
			return
		}
		for _, m := range messages {
			var row deviceRow
			must(p.t, json.Unmarshal(m.Value, &row))
			if want := rowsOf(row.Device)[seen[row.Device]:]; len(want) == 0 || row != want[0] {
				p.t.Fatalf("%s has %+v, want %+v", stream, row, want)
			}
			seen[row.Device]++
		}
		missing, after = missing-len(messages), next
	}
}
