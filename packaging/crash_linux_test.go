package main

import (
	"errors"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"syscall"
	"testing"
)

const crashEnvVar = "SELVEDGE_PACKAGING_CRASH"

// TestCrashRestarts panics in a child process that has the environment of the systemd unit. Without that environment a panic
// exits with status 2, which the unit treats as a configuration error and does not restart.
func TestCrashRestarts(t *testing.T) {
	if os.Getenv(crashEnvVar) != "" {
		if err := syscall.Setrlimit(syscall.RLIMIT_CORE, &syscall.Rlimit{}); err != nil {
			t.Fatal(err)
		}
		go panic("as a fault in the program does")
		select {}
	}
	t.Parallel()
	text, err := os.ReadFile("linux/selvedge.service")
	if err != nil {
		t.Fatal(err)
	}
	c := exec.Command(os.Args[0], "-test.run=^TestCrashRestarts$")
	c.Env = []string{crashEnvVar + "=1"}
	for _, m := range regexp.MustCompile(`(?m)^Environment=(.*)$`).FindAllStringSubmatch(string(text), -1) {
		c.Env = append(c.Env, m[1])
	}
	out, err := c.CombinedOutput()
	var exit *exec.ExitError
	if !errors.As(err, &exit) || !strings.Contains(string(out), "as a fault") {
		t.Fatalf("%v\n%s", err, out)
	}
	if !strings.Contains(string(text), "\nRestart=on-failure\n") || exit.ExitCode() == 2 {
		t.Errorf("after a crash the program ends with %v, and is not restarted", exit)
	}
}
