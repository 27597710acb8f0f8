package node

import (
	"cmp"
	"fmt"
	"io"
	"log/slog"
	"net/netip"
	"os"
	"path/filepath"
	"runtime/debug"
	"slices"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/compute/lua"
	"github.com/selvedge-db/selvedge/compute/quickjs"
	outgoing "github.com/selvedge-db/selvedge/compute/requests"
	"github.com/selvedge-db/selvedge/compute/sandbox"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/location/datafolder"
)

// Functions are code that tenants deploy to the database. One that hangs could stall the server, so they normally run in a child
// process, the sandbox. Tenants listed as Trusted run their JavaScript in the server's own process, which is faster.

// FunctionsConfig specifies which networks functions can reach, through which proxy, and where they run.
type FunctionsConfig struct {
	Networks    []string
	Proxy       string
	ProxyByName bool
	Trusted     []string
}

func functionKeys() []ConfigKey {
	return []ConfigKey{
		{"functions.networks", "list", "", "Non-public networks to which [functions](../functions/functions.md) may send requests, for example 10.0.0.0/8.",
			func(c *Config) any { return &c.Functions.Networks }},
		{"functions.proxy", "text", "", "The [HTTP proxy](outgoing-requests.md#proxy) for all requests of functions and pipelines, for example http://USER:PASSWORD@proxy.internal:3128.",
			func(c *Config) any { return &c.Functions.Proxy }},
		{"functions.proxy-by-name", "bool", "false", "The proxy gets the names of hosts in place of the addresses that the location has checked. It must then refuse private addresses itself.",
			func(c *Config) any { return &c.Functions.ProxyByName }},
		{"functions.trusted", "list", "", "Tenants whose JavaScript runs [in the process of the location](../functions/functions.md#limits): faster, but a function that hangs in one long operation can stop the location.",
			func(c *Config) any { return &c.Functions.Trusted }},
	}
}

func (c FunctionsConfig) networks() (out []netip.Prefix, err error) {
	for _, text := range c.Networks {
		prefix, err := netip.ParsePrefix(text)
		if err != nil {
			return nil, fmt.Errorf("%q: want an address and the length of the prefix, for example 10.0.0.0/8", text)
		}
		out = append(out, prefix)
	}
	return out, nil
}

func (c FunctionsConfig) proxy() (*outgoing.Proxy, error) {
	return outgoing.ParseProxy(c.Proxy, c.ProxyByName)
}

// sandboxHeapLimit is the heap size at which the garbage collector of the sandbox process runs. A GC cycle pauses all functions until
// those in a long operation have finished it, so cycles should be rare. The memory of functions is outside the heap.
const sandboxHeapLimit = 64 << 20

// ServeFunctions runs functions for the process that started this one, until the input ends. See Config.FunctionCommand.
func ServeFunctions(in io.Reader, out io.Writer, folder string) error {
	env.Expendable() // on Linux, the OOM killer then prefers this process to the server
	debug.SetGCPercent(-1)
	debug.SetMemoryLimit(sandboxHeapLimit)
	return sandbox.Serve(in, out, env.RealClock(), quickjs.DefaultLimits(), folder)
}

// AsScripts follows the arguments of a process for functions in one that must call ServeScripts instead.
const AsScripts = "lua"

// ServeScripts is like ServeFunctions for the scripts of Redis.
func ServeScripts(in io.Reader, out io.Writer) error {
	env.Expendable()
	return lua.Serve(in, out, env.Real(), quickjs.DefaultLimits())
}

// scriptCommand returns nil without a process for functions. Scripts then run in this process too.
func scriptCommand(functions *sandbox.Process) []string {
	if functions == nil {
		return nil
	}
	return append(functions.Command(), AsScripts)
}

// functionProcess prepares the sandbox process, which starts with the first call. It returns nil without a command.
func functionProcess(command []string, data string, clock env.Clock, log *slog.Logger) *sandbox.Process {
	if len(command) == 0 {
		return nil
	}
	if log == nil {
		log = slog.New(slog.DiscardHandler)
	}
	// Tests start many locations on new data folders. A hidden setting lets them share one cache, so that they compile the engine once.
	cache := cmp.Or(os.Getenv("SELVEDGE_TEST_ENGINE"), filepath.Join(data, datafolder.EngineFolder))
	return sandbox.NewProcess(append(slices.Clone(command), cache), clock, log)
}

func closeFunctions(p *sandbox.Process) {
	if p != nil {
		p.Close()
	}
}

// functionRunner returns the runner of functions for the service. Without a sandbox process it returns nil, and functions run in this process.
func functionRunner(n *Node) api.FunctionRunner {
	p, trusted := n.shared.functions, n.cfg.Functions.Trusted
	if p == nil {
		return nil
	}
	if len(trusted) == 0 {
		return p
	}
	n.trusted = sandbox.NewPool(n.env.Clock, quickjs.DefaultLimits())
	return sandbox.HybridRunner{Process: p, Pool: n.trusted, Tenants: trusted}
}
