package sandbox_test

import (
	"context"
	"fmt"
	"os"
	"testing"

	"github.com/selvedge-db/selvedge/compute/quickjs"
	"github.com/selvedge-db/selvedge/compute/sandbox"
	"github.com/selvedge-db/selvedge/internal/env"
)

// childProcessArg makes the test binary act as the child process that runs functions.
const childProcessArg = "run-functions"

func TestMain(m *testing.M) {
	var err error
	if len(os.Args) == 3 && os.Args[1] == childProcessArg {
		err = sandbox.Serve(env.Polled(os.Stdin), os.Stdout, env.RealClock(), quickjs.DefaultLimits(), os.Args[2])
	} else {
		err = runWithEngine(m)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

// runWithEngine compiles the engine once, and then runs the tests.
func runWithEngine(m *testing.M) error {
	folder, err := os.MkdirTemp("", "selvedge-engine")
	if err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(folder) }()
	engine, err := quickjs.New(context.Background(), env.RealClock(), folder)
	if err != nil {
		return err
	}
	if err := engine.Close(); err != nil {
		return err
	}
	sandbox.EngineFolder = folder
	m.Run()
	return nil
}
