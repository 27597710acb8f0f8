package node

import "testing"

func TestContainerLowersOnlyDefaults(t *testing.T) {
	t.Parallel()
	const mib = 1 << 20
	file := []byte("location: {name: fra}\ndata: data\nmesh: {create: true, key: one-secret-for-all-locations}\n")
	load := func(container int64, environment ...string) LimitsConfig {
		t.Helper()
		c, err := LoadConfigWithin(Resources{Container: container}, file, append(environment, "SELVEDGE_ROOT_KEY=_mm.root.secret"))
		if err != nil {
			t.Fatal(err)
		}
		return c.Limits
	}
	if l := load(128 * mib); l.Cache != 32*mib || l.Memtable != 8*mib || l.Query.Memory != 64*mib || l.Query.CursorMemory != 64*mib || l.Job.Memory != 64*mib {
		t.Errorf("in 128 MiB: %+v", l)
	}
	if l := load(128*mib, "SELVEDGE_LIMITS_CACHE=256MiB"); l.Cache != 256*mib {
		t.Errorf("a configured cache has %d bytes", l.Cache)
	}
	for _, container := range []int64{0, 4096 * mib} {
		if l := load(container); l != DefaultConfig().Limits {
			t.Errorf("in %d bytes: %+v", container, l)
		}
	}
	if got := [...]int64{heapLimit(1024, ""), heapLimit(1024, "2GiB"), heapLimit(1024, "off"), heapLimit(0, "")}; got != [...]int64{768, 0, 0, 0} {
		t.Errorf("the limits of the heap are %v", got)
	}
}

func TestSmallMachineLowersOnlyDefaults(t *testing.T) {
	t.Parallel()
	const mib = 1 << 20
	file := []byte("location: {name: fra}\ndata: small\nroot-key: _mm.root.secret\nmesh: {create: true, key: one-secret-for-all-locations}\n")
	volume := func(folder string) int64 { return map[string]int64{"small": 512 * mib, "large": 8192 * mib}[folder] }
	for variable, want := range map[string][2]int64{"A=": {4, 64}, "SELVEDGE_DATA=large": {32, 256}, "SELVEDGE_DATA=unknown": {32, 256},
		"SELVEDGE_LIMITS_MEMTABLE=64MiB": {64, 64}, "SELVEDGE_LIMITS_DISK_RESERVE=256MiB": {4, 256}} {
		c, err := LoadConfigWithin(Resources{Memory: 512 * mib, Volume: volume}, file, []string{variable})
		if l := c.Limits; err != nil || [2]int64{l.Memtable / mib, l.DiskReserve / mib} != want || l.Cache != 128*mib || l.Query != DefaultConfig().Limits.Query {
			t.Errorf("%s: %+v, %v", variable, l, err)
		}
	}
	if volumeBytes(t.TempDir()+"/not/there/yet") <= 0 {
		t.Error("a new folder has no volume")
	}
}

func TestHugePagesStayWithinTheBudgets(t *testing.T) {
	t.Parallel()
	const mib = 1 << 20
	for _, c := range []struct {
		cachesMiB, memoryMiB int64
		variable, value      string
		wantMiB              int64
	}{
		{640, 16384, "", "", 512}, {640, 1024, "", "", 128}, {100, 16384, "", "", 0}, {640, 0, "", "", 0},
		{640, 16384, "GODEBUG", "disablethp=0", 512}, {640, 16384, "GODEBUG", "gctrace=1,disablethp=1", 0}, {640, 16384, "GOMEMLIMIT", "1GiB", 0},
	} {
		getenv := func(name string) string { return map[string]string{c.variable: c.value}[name] }
		if got := hugePageBytes(&LimitsConfig{Cache: c.cachesMiB * mib}, c.memoryMiB*mib, getenv) / mib; got != c.wantMiB {
			t.Errorf("%+v: %d MiB", c, got)
		}
	}
}

// The GC percentage rises with the share of the live heap that the garbage collector has to scan.
func TestGCPercentFollowsScannedHeap(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ liveMiB, scannedMiB, percent, busy uint64 }{
		{0, 0, 100, 400}, {30, 10, 100, 320}, {192, 10, 50, 50}, {4000, 50, 25, 25}, {1000, 300, 60, 60}, {1000, 900, 100, 100},
	} {
		live, scanned := c.liveMiB<<20, c.scannedMiB<<20
		if got, busy := gcPercent(live, scanned, 100), gcPercent(live, scanned, busyGCPercent); got != int(c.percent) || busy != int(c.busy) {
			t.Errorf("%+v: %d, and %d when busy", c, got, busy)
		}
	}
}

func TestSearchCachePaysForWhatNoCacheCounts(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ configuredMiB, cachesMiB, otherMiB, wantMiB int64 }{
		{256, 640, 100, 256}, {256, 640, 300, 109}, {256, 640, 900, 85}, {512, 2560, 1200, 512}, {30, 100, 0, 10},
	} {
		fit := searchCacheFit{configured: c.configuredMiB << 20, caches: c.cachesMiB << 20}
		if got := fit.limit(c.otherMiB<<20) >> 20; got != c.wantMiB {
			t.Errorf("%+v: %d MiB", c, got)
		}
	}
}

func TestMemoryTargetOnlyWhileSearchesFillAShrunkenCache(t *testing.T) {
	t.Parallel()
	fit := searchCacheFit{configured: 256 << 20, caches: 640 << 20}
	for _, c := range []struct {
		liveMiB, heldMiB int64
		want             bool
	}{{430, 90, true}, {430, 0, false}, {300, 250, false}, {500, 85, false}} {
		if got := fit.needsTarget(c.liveMiB<<20, c.heldMiB<<20); got != c.want {
			t.Errorf("%+v: %t", c, got)
		}
	}
}
