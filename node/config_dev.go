package node

import (
	"errors"
	"fmt"
	"log/slog"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/selvedge-db/selvedge/dispatch"
	"github.com/selvedge-db/selvedge/gateway/listen"
	"github.com/selvedge-db/selvedge/mesh"
	"github.com/selvedge-db/selvedge/replication/plan"
)

// DevConfig is a planet of several locations in one process.
type DevConfig struct {
	// Places are the locations in the order of their ports.
	Places []mesh.Place
	// Port is that of the first location; location i has Port+i. With Test the system chooses the ports.
	Port int
	// RedisPort is like Port for clients of Redis; zero means none.
	RedisPort int
	// Machines is how many each location has; zero means as many as in the data folder, or one. The ports of further
	// machines follow those of the first ones.
	Machines int
	// Sets is how many replica sets of that many machines each location has; zero means as many as in the data folder, or one.
	Sets int
	// APIKey is that of the user root; empty means: that of the data folder,
	// or a new one.
	APIKey string
	// RootPassword is nil for a generated one. The empty password makes
	// calls without credentials root.
	RootPassword *string
	// Data is the folder; empty means one that goes when the process ends.
	Data string
	WAN  WAN
	// Links is how many links locations have; zero values mean those of a planet that is served.
	Links plan.Shape
	// Encryption is that of all locations.
	Encryption EncryptionConfig
	// Limits of each location.
	Limits LimitsConfig
	Logger *slog.Logger
	// FunctionCommand is as in Config.
	FunctionCommand []string
	// Protocols is as in Config.
	Protocols []func(*dispatch.Dispatcher) listen.Protocol
	// OwnsProcess lets a planet of very many locations change the memory limit and the threads of the whole process.
	OwnsProcess bool
	// ClockOffsets sets the clocks of locations wrong, by name. It is for tests.
	ClockOffsets map[string]time.Duration
	// Fixture is as in Config.
	Fixture *Fixture
	// Test is nil unless the test of an application controls the planet.
	Test *DevTest

	// TestUsers returns the claims of the users of the planet's OpenID issuer, by name. It may be nil.
	TestUsers func() (map[string]map[string]any, error)
}

// WAN is the delay between the locations of a dev planet.
type WAN struct {
	// Measured means as between the real places.
	Measured bool
	// RoundTrip is used between any two when Measured is false; zero is none.
	RoundTrip time.Duration
}

// shape is how many links locations have. Those of a planet that is to have many do not begin with a full mesh: one process makes both ends of
// each link.
func (c *DevConfig) shape() plan.Shape {
	if c.Links != (plan.Shape{}) {
		return c.Links
	}
	s := plan.Default()
	if len(c.Places) > s.Mesh {
		s.Mesh = 8
	}
	return s
}

// MaxDevLocations is how many locations one process runs at most.
const MaxDevLocations = 200

const longestRoundTrip = time.Minute

// ParseWAN reads real, none, or a round trip in milliseconds.
func ParseWAN(text string) (WAN, error) {
	switch text {
	case "real":
		return WAN{Measured: true}, nil
	case "none":
		return WAN{}, nil
	}
	ms, err := strconv.ParseFloat(strings.TrimSuffix(text, "ms"), 64)
	d := time.Duration(ms * float64(time.Millisecond))
	if err != nil || !(ms >= 0) || ms > float64(longestRoundTrip/time.Millisecond) {
		return WAN{}, fmt.Errorf("wan %q: want real, none, or a round trip of 0 to 60000 milliseconds", text)
	}
	return WAN{RoundTrip: d}, nil
}

// ParsePlaces reads how many locations, or which: 10 or fra,syd,tok. Names
// that are not among the known places get the coordinates of one that is free.
func ParsePlaces(text string) ([]mesh.Place, error) {
	if n, err := strconv.Atoi(text); err == nil {
		if n < 1 || n > MaxDevLocations {
			return nil, fmt.Errorf("locations %d: want 1 to %d", n, MaxDevLocations)
		}
		return mesh.FirstPlaces(n)
	}
	names := strings.Split(text, ",")
	if len(names) > MaxDevLocations {
		return nil, fmt.Errorf("locations: %d names: want at most %d", len(names), MaxDevLocations)
	}
	valid := regexp.MustCompile(LocationName)
	for i, name := range names {
		names[i] = strings.TrimSpace(name)
		if !valid.MatchString(names[i]) {
			return nil, fmt.Errorf("location %q: want a letter, then up to 30 letters, digits and hyphens, all in lower case", name)
		}
		if slices.Contains(names[:i], names[i]) {
			return nil, fmt.Errorf("location %q comes twice", name)
		}
	}
	return placesOf(names)
}

// Misnamed says which of the places bear a name that is not known, and stand somewhere all the same: "" when none does.
func Misnamed(places []mesh.Place) (string, error) {
	known, err := mesh.FirstPlaces(MaxDevLocations)
	if err != nil {
		return "", err
	}
	var names, strange []string
	for _, p := range known {
		names = append(names, p.ID)
	}
	for _, p := range places {
		if _, found := findCity(p.ID); !found {
			strange = append(strange, fmt.Sprintf("%s stands in %s", p.ID, p.City))
		}
	}
	if len(strange) == 0 {
		return "", nil
	}
	const shown = 32
	return fmt.Sprintf("no known place: %s; known are %s, and codes of airports of other large cities", strings.Join(strange, ", "), strings.Join(names[:shown], " ")), nil
}

func placesOf(names []string) ([]mesh.Place, error) {
	known, err := mesh.FirstPlaces(MaxDevLocations)
	if err != nil {
		return nil, err
	}
	aliases := cityAliases()
	free := slices.DeleteFunc(known, func(p mesh.Place) bool {
		return slices.ContainsFunc(names, func(name string) bool { return name == p.ID || aliases[name] == p.ID })
	})
	var out []mesh.Place
	for _, name := range names {
		if place, found := findCity(name); found {
			out = append(out, place)
			continue
		}
		if len(free) == 0 {
			return nil, errors.New("more locations than known places")
		}
		place := free[0]
		free = free[1:]
		place.ID = name
		out = append(out, place)
	}
	return out, nil
}
