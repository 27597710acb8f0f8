// Command selvedge runs locations of a planet and talks to them.
//
// The commands that serve (dev, serve) and those that work on a folder
// (restore, verify) call package node, of which all take the version; all others go
// through package client alone, so whatever they can do, any client can.
//
// It ends with 0 when the command did its work, 1 when it failed, 2 when it
// was called wrongly, and 3 when the location could not be reached. Results go
// to the standard output, everything else to the standard error.
package main

import (
	"context"
	"fmt"
	"os"
	"os/signal"
	"runtime"
	"syscall"
	_ "time/tzdata" // windows with a time zone must also run at a location whose system has no zones

	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/node"
)

func main() {
	runtime.MemProfileRate = 0 // linking the CPU profiler turns on the sampling of allocations, which only bench --allocprofile reads
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	if runsFunctions(os.Args) { // a signal to the process group ends the location, which then ends this
		if err := serveSandbox(os.Args[2:]); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(exitFailed)
		}
		os.Exit(exitDone)
	}
	if len(os.Args) > 1 && os.Args[1] == "apply" { // bundling makes much garbage in a small heap
		node.PaceGC()
	}
	a := newApp(os.Stdin, os.Stdout, os.Stderr, os.Environ())
	a.functions = functionRunner()
	code := a.run(ctx, os.Args[1:])
	stop()
	os.Exit(code)
}

// asFunctions is the argument with which a location starts this program to run functions; the folder of the engine follows it. It is no command of users.
const asFunctions = "run-functions"

func runsFunctions(args []string) bool { return len(args) > 1 && args[1] == asFunctions }

// serveSandbox takes the arguments that follow asFunctions.
func serveSandbox(args []string) error {
	in := env.Polled(os.Stdin)
	if len(args) > 1 && args[1] == node.AsScripts {
		return node.ServeScripts(in, os.Stdout)
	}
	folder := "" // an earlier version that started this one gave none
	if len(args) > 0 {
		folder = args[0]
	}
	return node.ServeFunctions(in, os.Stdout, folder)
}

// functionRunner is the command for that: the program that runs, also after an upgrade has replaced its file.
func functionRunner() []string {
	if runtime.GOOS == "linux" {
		return []string{"/proc/self/exe", asFunctions}
	}
	program, err := os.Executable()
	if err != nil {
		return nil
	}
	return []string{program, asFunctions}
}
