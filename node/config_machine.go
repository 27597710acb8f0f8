package node

import (
	"cmp"
	"fmt"
	"net"
	"regexp"
	"strings"
	"time"

	"github.com/selvedge-db/selvedge/internal/location/registry"
	"github.com/selvedge-db/selvedge/internal/location/sets"
)

// MachineConfig makes the process one of several machines of its location. Without a name it is the only one.
// machineKeys describes the exported fields; the owner is the Raft leader among the machines.
type MachineConfig struct {
	Name      string
	Listen    string
	Advertise string
	Join      []string
	Timeout   time.Duration
	Balance   bool
	Set       string
	FirstSet  []string

	InitialSets int64
	StartAlone  bool

	// Tests set these to simulate an earlier version or a busy machine.
	level           uint32 // overrides the feature level, the number for what a version supports
	balanceInterval time.Duration
	queryBudget     time.Duration // overrides the time budget of short queries
	processorTime   func() time.Duration
}

func machineKeys() []ConfigKey {
	return []ConfigKey{
		{"machine.name", "text", "", "Name of this machine in a location of [several machines](../operate/machines.md). Without it the location has this machine alone.",
			func(c *Config) any { return &c.Machine.Name }},
		{"machine.listen", "text", "", "Address for the other machines of the location, for example 10.0.0.2:8600.",
			func(c *Config) any { return &c.Machine.Listen }},
		{"machine.advertise", "text", "", "Address under which the other machines reach this one. Without it the listen address.",
			func(c *Config) any { return &c.Machine.Advertise }},
		{"machine.join", "list", "", "Addresses of other machines of the same replica set. Leave it out only for the first start of its first machine.",
			func(c *Config) any { return &c.Machine.Join }},
		{"machine.set", "text", "", "The [replica set](../operate/sets.md) of this machine. Without it the first set, whose name is a.",
			func(c *Config) any { return &c.Machine.Set }},
		{"machine.first-set", "list", "", "For a further replica set: addresses of machines of the location's first set.",
			func(c *Config) any { return &c.Machine.FirstSet }},
		{"machine.initial-sets", "integer", "0", "How many replica sets a new location waits for before it copies fabrics from other locations.",
			func(c *Config) any { return &c.Machine.InitialSets }},
		{"machine.start-alone", "bool", "false", "Whether a replica set starts although no other set or location confirms that it was not [replaced](../operate/sets.md#failures).",
			func(c *Config) any { return &c.Machine.StartAlone }},
		{"machine.timeout", "duration", "400ms", "How long the owner of the location may be silent before another machine takes over. Raise it on machines that pause.",
			func(c *Config) any { return &c.Machine.Timeout }},
		{"machine.balance", "bool", "true", "Whether fabrics move away from a busy machine by themselves. On the first replica set, also whether they move [between sets](../operate/sets.md#balancing).",
			func(c *Config) any { return &c.Machine.Balance }},
	}
}

func (m MachineConfig) address() string { return cmp.Or(m.Advertise, m.Listen) }

func (m MachineConfig) setName() string { return cmp.Or(m.Set, registry.FirstSet) }

func (c *Config) endpoint() string { return registry.EndpointOf(c.Location.Name, c.Machine.setName()) }

// wrongFolder is the error for the data folder of another endpoint.
func (c *Config) wrongFolder(owner string) error {
	location, set, _ := strings.Cut(owner, ".")
	if location != c.Location.Name {
		return fmt.Errorf("data folder %s belongs to location %q, not %q", c.Data, location, c.Location.Name)
	}
	return fmt.Errorf("%w: machine.set: data folder %s belongs to set %s, not %s", ErrConfiguration, c.Data, cmp.Or(set, registry.FirstSet), c.Machine.setName())
}

// validate checks the machine settings. say records a configuration error if its first argument is true.
func (m MachineConfig) validate(say sayer) {
	if m.Name == "" {
		say(m.address() != "" || len(m.Join) > 0 || m.Set != "" || len(m.FirstSet) > 0 || m.InitialSets > 1 || m.StartAlone, "machine.name: missing: each machine of a location needs its own")
		return
	}
	say(!regexp.MustCompile(LocationName).MatchString(m.Name), "machine.name: %q: want a letter, then up to 30 letters, digits and hyphens, all in lower case", m.Name)
	say(badAddress(m.Listen), "machine.listen: %q: want HOST:PORT, for example 10.0.0.2:8600", m.Listen)
	say(!badAddress(m.Listen) && !dialable(m.address()), "machine.advertise: other machines cannot reach %q: want this machine's HOST:PORT", m.address())
	for _, address := range m.Join {
		say(!dialable(address), "machine.join: %q: want HOST:PORT of another machine", address)
	}
	say(!regexp.MustCompile(LocationName).MatchString(m.setName()), "machine.set: %q: want a letter, then up to 30 letters, digits and hyphens, all in lower case", m.Set)
	say(m.setName() != registry.FirstSet && len(m.FirstSet) == 0, "machine.first-set: missing: set %s needs the addresses of machines of set %s", m.Set, registry.FirstSet)
	say(m.Set == "" && len(m.FirstSet) > 0, "machine.set: missing: machine.first-set is for the machines of a further set")
	for _, address := range m.FirstSet {
		say(!dialable(address), "machine.first-set: %q: want HOST:PORT of a machine", address)
	}
	say(m.InitialSets < 0 || m.InitialSets > sets.Max, "machine.initial-sets: %d: want 0 to %d", m.InitialSets, sets.Max)
	say(m.Timeout < 50*time.Millisecond || m.Timeout > time.Minute, "machine.timeout: %v: want 50ms to 1m", m.Timeout)
}

// dialable reports whether an address names one host and port.
func dialable(address string) bool {
	host, port, _ := net.SplitHostPort(address)
	return !badAddress(address) && host != "" && !net.ParseIP(host).IsUnspecified() && port != "0" && port != ""
}
