package node

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net/netip"
	"path/filepath"
	"runtime/debug"
	"slices"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/compute/quickjs"
	"github.com/selvedge-db/selvedge/compute/sandbox"
	"github.com/selvedge-db/selvedge/internal/env"
)

// FunctionsConfig is what functions may do besides reading and writing data.
type FunctionsConfig struct {
	Networks []string
	Trusted  []string
}

func functionKeys() []ConfigKey {
	return []ConfigKey{
		{"functions.networks", "list", "", "Networks that are not public, to which [functions](../guides/functions.md) may send requests all the same, for example 10.0.0.0/8.",
			func(c *Config) any { return &c.Functions.Networks }},
		{"functions.trusted", "list", "", "Tenants whose JavaScript runs [in the process of the location](../guides/functions.md#limits): faster, but a function that hangs in one long operation can stop the location.",
			func(c *Config) any { return &c.Functions.Trusted }},
	}
}

func (c FunctionsConfig) networks() (out []netip.Prefix, err error) {
	for _, text := range c.Networks {
		one, err := netip.ParsePrefix(text)
		if err != nil {
			return nil, fmt.Errorf("%q: want an address and the length of the prefix, for example 10.0.0.0/8", text)
		}
		out = append(out, one)
	}
	return out, nil
}

// functionMemory is the heap of the process of functions at which the garbage collector runs. It has to wait for functions that are in a
// long operation, and all others wait with it, so it runs rarely. The memory of functions is not in the heap.
const functionMemory = 64 << 20

// engineFolder lies in the data folder, and has the engine of functions as it was compiled, so that their process starts at once.
const engineFolder = "SELVEDGE-ENGINE"

// ServeFunctions runs functions for the process that started this one, until the input ends. See Config.FunctionCommand.
func ServeFunctions(in io.Reader, out io.Writer, folder string) error {
	env.Expendable()
	debug.SetGCPercent(-1)
	debug.SetMemoryLimit(functionMemory)
	return sandbox.Serve(in, out, env.RealClock(), quickjs.DefaultLimits(), folder)
}

// functionProcess prepares the process of functions, which starts with the first call. It is nil without a command.
func functionProcess(command []string, data string, clock env.Clock, log *slog.Logger) *sandbox.Process {
	if len(command) == 0 {
		return nil
	}
	if log == nil {
		log = slog.New(slog.DiscardHandler)
	}
	return sandbox.NewProcess(append(slices.Clone(command), filepath.Join(data, engineFolder)), clock, log)
}

func closeFunctions(p *sandbox.Process) {
	if p != nil {
		p.Close()
	}
}

// functionRunner is what runs functions for the service, which has its own way without a process.
func functionRunner(n *Node) api.FunctionRunner {
	p, trusted := n.shared.functions, n.cfg.Functions.Trusted
	if p == nil {
		return nil
	}
	if len(trusted) == 0 {
		return p
	}
	n.trusted = sandbox.NewPool(n.env.Clock, quickjs.DefaultLimits())
	return sandbox.Trusting{Process: p, Pool: n.trusted, Owners: trusted}
}

// handleStreams runs the pipelines and functions of this location.
func handleStreams(n *Node) {
	n.go_(func(ctx context.Context) {
		api.PipelinesOf(n.web.service).Work(ctx, func() []api.PipelineFabric { return pipelineFabrics(n) })
	})
	n.go_(func(ctx context.Context) {
		api.FunctionsOf(n.web.service).Work(ctx, func() []api.FunctionFabric { return functionFabrics(n) })
	})
}

// functionFabrics lists the fabrics whose functions work here.
func functionFabrics(n *Node) []api.FunctionFabric {
	var out []api.FunctionFabric
	for _, h := range n.all() {
		select {
		case <-h.ready:
			out = append(out, api.FunctionFabric{Tenant: h.reg.Tenant, Name: h.reg.Name, Fabric: h.fabric})
		default:
		}
	}
	return out
}
