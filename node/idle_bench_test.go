package node_test

import (
	"flag"
	"fmt"
	"os"
	"runtime"
	"runtime/metrics"
	"runtime/pprof"
	"sync"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/testplanet"
)

var (
	idleFabrics = flag.Int("idle.fabrics", 1000, "fabrics of BenchmarkIdleFabrics")
	idleWatch   = flag.Duration("idle.watch", 10*time.Second, "how long BenchmarkIdleFabrics watches the process, without fabrics and with them")
	idleCPU     = flag.String("idle.cpu", "", "file for the processor profile that BenchmarkIdleFabrics takes while the fabrics are idle")
	idleHeap    = flag.String("idle.heap", "", "file for the heap profile that BenchmarkIdleFabrics takes while the fabrics live")
)

// BenchmarkIdleFabrics measures the cost of unused fabrics: heap and stack memory and goroutines per fabric and location, and
// millicores per location. Run it with -benchtime 1x.
func BenchmarkIdleFabrics(b *testing.B) {
	for _, locations := range []string{"fra", "fra,syd"} {
		b.Run(locations, func(b *testing.B) {
			for range b.N {
				benchmarkIdle(b, locations, *idleFabrics)
			}
		})
	}
}

const idleDelay = 12 * time.Second // longer than it takes a fabric to count as idle

func benchmarkIdle(b *testing.B, locations string, fabrics int) {
	d := testplanet.NewDev(b, locations, b.TempDir())
	before := measureIdleUsage()
	var wg sync.WaitGroup
	for worker := range 8 {
		wg.Go(func() {
			for i := worker; i < fabrics; i += 8 {
				if err := d.Nodes()[0].CreateFabric(b.Context(), "demo", api.FabricSpec{Name: fmt.Sprintf("idle%d", i)}); err != nil {
					b.Error(err)
				}
			}
		})
	}
	wg.Wait()
	awaitFabrics(b, d, fabrics)
	<-time.After(idleDelay)
	stop := func() {}
	if *idleCPU != "" {
		stop = startCPUProfile(b, *idleCPU)
	}
	after := measureIdleUsage()
	stop()
	if *idleHeap != "" {
		writeHeapProfile(b, *idleHeap)
	}
	replicas := float64(fabrics * len(d.Nodes()))
	b.ReportMetric(0, "ns/op") // meaningless here
	b.ReportMetric((after.bytes-before.bytes)/replicas/1024, "KiB/fabric")
	b.ReportMetric(float64(after.goroutines-before.goroutines)/replicas, "goroutines/fabric")
	b.ReportMetric((after.cores-before.cores)*1000/float64(len(d.Nodes())), "millicores")
}

// awaitFabrics waits until the fabrics can be written at all locations.
func awaitFabrics(b *testing.B, d *testplanet.Dev, fabrics int) {
	deadline := time.Now().Add(testplanet.Patience)
	for _, n := range d.Nodes() {
		for i := range fabrics {
			name := fmt.Sprintf("idle%d", i)
			for f, err := n.Fabric("demo", name); err != nil || f.WritesRefused() != nil; f, err = n.Fabric("demo", name) {
				if time.Now().After(deadline) {
					b.Logf("%s is not ready at %s", name, n.Local().Name)
					break
				}
				<-time.After(50 * time.Millisecond)
			}
		}
	}
}

type idleUsage struct {
	bytes      float64
	goroutines int
	cores      float64
}

// measureIdleUsage returns the process's memory and goroutines, and its CPU use over the time that -idle.watch sets.
func measureIdleUsage() idleUsage {
	runtime.GC()
	runtime.GC()
	read := []metrics.Sample{{Name: "/memory/classes/heap/objects:bytes"}, {Name: "/memory/classes/heap/stacks:bytes"}}
	metrics.Read(read)
	used, began := env.ProcessorTime(), time.Now()
	<-time.After(*idleWatch)
	return idleUsage{
		bytes:      float64(read[0].Value.Uint64() + read[1].Value.Uint64()),
		goroutines: runtime.NumGoroutine(),
		cores:      float64(env.ProcessorTime()-used) / float64(time.Since(began)),
	}
}

func startCPUProfile(b *testing.B, name string) (stop func()) {
	f, err := os.Create(name)
	if err == nil {
		err = pprof.StartCPUProfile(f)
	}
	if err != nil {
		b.Fatal(err)
	}
	return func() {
		pprof.StopCPUProfile()
		if err := f.Close(); err != nil {
			b.Error(err)
		}
	}
}

func writeHeapProfile(b *testing.B, name string) {
	f, err := os.Create(name)
	if err != nil {
		b.Fatal(err)
	}
	defer f.Close()
	if err := pprof.Lookup("heap").WriteTo(f, 0); err != nil {
		b.Error(err)
	}
}
