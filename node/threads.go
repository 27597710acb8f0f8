package node

import (
	"os"
	"runtime"
)

// minThreads is how many threads run Go code on a small machine. A thread that syncs the log keeps its Go processor for a while,
// so with one thread per core the cores would idle during commits.
const minThreads = 4

// TuneThreads raises GOMAXPROCS on a small machine, unless the environment or a container's quota has set it. A process calls it once.
func TuneThreads() {
	if threads := runtime.GOMAXPROCS(0); os.Getenv("GOMAXPROCS") == "" && threads == runtime.NumCPU() && threads < minThreads {
		runtime.GOMAXPROCS(minThreads)
	}
}

// usableCores returns how many cores this process can keep busy.
func usableCores() int { return min(runtime.GOMAXPROCS(0), runtime.NumCPU()) }
