package env

import "os"

// Expendable makes this process the first choice of the out-of-memory killer.
func Expendable() {
	_ = os.WriteFile("/proc/self/oom_score_adj", []byte("1000"), 0) // on failure the system kills the largest process
}
