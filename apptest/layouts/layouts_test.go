package layouts

import (
	"flag"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"text/tabwriter"
	"time"

	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testsize"
)

const shortSeeds = 8

var (
	firstSeed   = flag.Int("seed", 1, "the first seed")
	seedCount   = flag.Int("seeds", testsize.Of(shortSeeds, 50), "the number of seeds")
	layoutNames = flag.String("layouts", "", "the layouts to compare with a plain fabric, with commas; all by default")
	onlyEdition = flag.Int("edition", 0, "the edition of all fabrics; by default each layout has its own")
	areaNames   = flag.String("areas", "", "the areas of every program, with commas; by default each seed chooses some")
	showSteps   = flag.Bool("steps", false, "print each step with the answer of the plain fabric")
	patience    = flag.Duration("patience", time.Minute, "how long a step waits for what must happen")
)

func TestSameAnswers(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		layouts, areas := selectLayouts(t, *layoutNames), selectAreas(t, *areaNames)
		plain, sites := startSitesWith(t, nil, *onlyEdition, layouts, areas)
		for _, s := range append(sites, plain) {
			checkDefinitions(t, s, areas)
		}
		var runs []*seedRun
		used := map[string]bool{}
		for seed := *firstSeed; seed < *firstSeed+*seedCount; seed++ {
			chosen := areas
			if *areaNames == "" {
				chosen = areasOf(seed, areas)
			}
			var names []string
			for _, a := range chosen {
				names, used[a.name] = append(names, a.name), true
			}
			runs = append(runs, &seedRun{program: generate(seed, chosen), areas: names, recorded: make(chan struct{})})
		}
		var all sync.WaitGroup
		for _, s := range append(sites, plain) {
			all.Go(func() { s.playAll(t, runs) })
		}
		all.Wait()
		logSlowSteps(t, append(sites, plain))
		checkTallies(t, sites, slices.DeleteFunc(areas, func(a area) bool { return !used[a.name] && (*firstSeed > 1 || *seedCount < shortSeeds) }))
	})
}

func checkDefinitions(t *testing.T, s *site, areas []area) {
	for _, a := range areas {
		switch err, forbidden := s.undefined[a.name], slices.Contains(a.forbiddenBy, s.outside); {
		case err == nil && len(s.locations) == 1: // the fabric's global rows stay at a member
		case forbidden && err == nil:
			t.Errorf("layout %s accepts the definitions of %s, which its policy forbids", s.name, a.name)
		case forbidden && (strings.Contains(err.Error(), "outside-region") || strings.Contains(err.Error(), "policy")):
			s.tallies[a.name].policyRefusals++
		case err != nil:
			t.Errorf("a definition of %s is refused: %v", a.name, err)
		}
	}
}

// differences runs a program on the plain fabric, and then on all layouts at once.
func differences(p *program, plain *site, sites []*site) []difference {
	if found := plain.play(p); found != nil {
		return found
	}
	found := make([][]difference, len(sites))
	var all sync.WaitGroup
	for i, s := range sites {
		all.Go(func() { found[i] = s.play(p) })
	}
	all.Wait()
	return slices.Concat(found...)
}

// checkTallies fails if a layout has passed an area by refusing all of it.
func checkTallies(t *testing.T, sites []*site, areas []area) {
	var text strings.Builder
	table := tabwriter.NewWriter(&text, 0, 0, 2, ' ', 0)
	for _, s := range sites {
		fmt.Fprint(table, "\t", s.name)
	}
	for _, a := range areas {
		fmt.Fprint(table, "\n", a.name)
		for _, s := range sites {
			n := s.tallies[a.name]
			fmt.Fprintf(table, "\t%d/%d/%d/%d", n.successes, n.errors, n.policyRefusals, n.scopeRefusals)
			if n.successes == 0 && s.undefined[a.name] == nil { // checkDefinitions has judged a refusal
				t.Errorf("layout %s has no success in %s", s.name, a.name)
			}
		}
	}
	_ = table.Flush() // it writes to memory
	t.Logf("equal successes / equal errors / refused by a policy / refused for writing two scopes\n%s", &text)
}

func selectLayouts(t *testing.T, names string) []layout {
	if names == plainLayout().name {
		return nil
	}
	return selectByName(t, allLayouts(), names, func(l layout) string { return l.name })
}

func selectAreas(t *testing.T, names string) []area {
	return selectByName(t, allAreas(), names, func(a area) string { return a.name })
}

func selectByName[T any](t *testing.T, all []T, names string, nameOf func(T) string) (selected []T) {
	if names == "" {
		return all
	}
	var known []string
	for _, item := range all {
		known = append(known, nameOf(item))
	}
	for name := range strings.SplitSeq(names, ",") {
		i := slices.Index(known, name)
		if i < 0 {
			t.Fatalf("%q is not one of %s", name, strings.Join(known, ", "))
		}
		selected = append(selected, all[i])
	}
	return selected
}
