package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/selvedge-db/selvedge/cmd/selvedge/progress"
	"github.com/selvedge-db/selvedge/cmd/selvedge/userfile"
	"github.com/selvedge-db/selvedge/placement"
	"github.com/selvedge-db/selvedge/placement/cities"
)

// An operator who knows where the users live asks in which cities to run locations. `selvedge plan --users FILE` proposes up to
// --budget cities, so that many users have one within the round-trip time --within. With --regions it also proposes sets of locations
// to which data can be confined, for data residency. The command only prints its proposal.

// placementFlags are the flags with which selvedge plan chooses cities for locations.
type placementFlags struct {
	users, cities string
	maxRoundTrip  time.Duration
	budget        int
	keep, avoid   []string
	regions       bool
}

// withPlacement adds these flags to c, the command `selvedge plan`. Its subcommands are unrelated: they manage tenants' service plans.
func (a *app) withPlacement(c *cobra.Command) *cobra.Command {
	var o placementFlags
	f := c.Flags()
	f.StringVar(&o.users, "users", "", "file that says where the users are, - for the standard input: CSV or JSON with cities, countries or coordinates")
	f.DurationVar(&o.maxRoundTrip, "within", 20*time.Millisecond, "longest acceptable round trip between a user and a location")
	f.IntVar(&o.budget, "budget", 30, "maximum number of locations")
	f.StringVar(&o.cities, "cities", "", "file of the cities to choose from (default: all cities with at least 300,000 people)")
	f.StringSliceVar(&o.keep, "keep", nil, "cities that have a location already, which stays")
	f.StringSliceVar(&o.avoid, "avoid", nil, "countries in which no location may be planned")
	f.BoolVar(&o.regions, "regions", false, "also propose regions, one for each country with users and one for the European Economic Area")
	c.RunE = func(cmd *cobra.Command, args []string) error {
		if o.users != "" {
			return a.planLocations(cmd.Context(), o)
		}
		for _, name := range []string{"within", "budget", "cities", "keep", "avoid", "regions"} {
			if f.Changed(name) {
				return usagef("--users is missing: the file that says where the users are")
			}
		}
		return help(cmd, args)
	}
	return c
}

// loadCities indexes the built-in table of cities (the gazetteer) once per process.
var loadCities = sync.OnceValue(cities.Load)

func (a *app) planLocations(ctx context.Context, o placementFlags) error {
	if o.users == "-" && o.cities == "-" {
		return usagef("the standard input cannot be both --users and --cities")
	}
	gazetteer := loadCities()
	users, err := a.readPlaces(ctx, o.users, gazetteer)
	if err != nil {
		return err
	}
	if !users.HasCounts {
		fmt.Fprintf(a.err, "%s: no column has numbers of users (users, customers, count): each row counts as one\n", o.users)
	}
	r := placement.Request{Within: o.maxRoundTrip, Budget: o.budget}
	for _, u := range users.Rows {
		r.Users = append(r.Users, placement.Users{City: u.City, Country: u.Country, Latitude: u.Latitude, Longitude: u.Longitude, Count: u.Count})
	}
	if r.Cities, err = a.candidateCities(ctx, o.cities, gazetteer); err != nil {
		return err
	}
	for _, name := range o.avoid {
		country, found := gazetteer.Country(name)
		if !found {
			return usagef("--avoid %s: there is no such country; want a name or a code, as in KP", name)
		}
		r.Cities = slices.DeleteFunc(r.Cities, func(c placement.Place) bool { return c.Country == country })
	}
	if err := keepCities(&r, o.keep, gazetteer); err != nil {
		return err
	}
	plan, err := placement.Make(r, a.planningProgress(ctx))
	if err != nil {
		return placementError(err)
	}
	result := newPlacementResult(o, plan, users, gazetteer)
	if o.regions {
		result.Regions = proposeRegions(r, plan, gazetteer)
	}
	return a.print(result, result.print)
}

// placementError turns an invalid request into a usage error.
func placementError(err error) error {
	var invalid *placement.RequestError
	if errors.As(err, &invalid) {
		return usageError{err}
	}
	return err
}

// readPlaces reads a file and prints the assumptions that it made.
func (a *app) readPlaces(ctx context.Context, name string, gazetteer *cities.Cities) (*userfile.File, error) {
	in, err := a.openInput(ctx, name)
	if err != nil {
		return nil, err
	}
	defer in.close()
	file, err := userfile.Read(in.rowfileInput(), gazetteer)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	for _, note := range file.Notes {
		fmt.Fprintf(a.err, "%s: %s\n", name, note)
	}
	return file, nil
}

// minCityPopulation is the population that a built-in city needs to be a candidate.
const minCityPopulation = 300_000

// candidateCities returns the cities of the operator's file, or the large built-in ones.
func (a *app) candidateCities(ctx context.Context, file string, gazetteer *cities.Cities) (out []placement.Place, err error) {
	if file == "" {
		for _, c := range gazetteer.Largest(minCityPopulation) {
			out = append(out, placement.Place{City: c.Name, Country: c.Country, Latitude: c.Latitude, Longitude: c.Longitude})
		}
		return out, nil
	}
	list, err := a.readPlaces(ctx, file, gazetteer)
	if err != nil {
		return nil, err
	}
	if unknown := append(list.Unknown, list.CountryOnlyRows...); len(unknown) > 0 {
		return nil, advise(fmt.Errorf("%s: it has cities that are not known: %s", file, unknownNames(unknown)), "give these rows a latitude and a longitude")
	}
	for _, c := range list.Rows {
		near := gazetteer.Nearest(c.Latitude, c.Longitude)
		c.City, c.Country = cmp.Or(c.City, c.ID, near.Name), cmp.Or(c.Country, near.Country)
		out = append(out, placement.Place{ID: c.ID, City: c.City, Country: c.Country, Latitude: c.Latitude, Longitude: c.Longitude})
	}
	return out, nil
}

// unknownNames lists the cities and line numbers of the first few rows.
func unknownNames(rows []userfile.Row) string {
	const maxListed = 5
	var names []string
	for _, row := range rows[:min(len(rows), maxListed)] {
		names = append(names, fmt.Sprintf("%.40q (line %d)", row.City, row.Line))
	}
	if len(rows) > maxListed {
		names = append(names, fmt.Sprintf("and %d more", len(rows)-maxListed))
	}
	return strings.Join(names, ", ")
}

// keepCities resolves the cities that the plan must keep, among the candidates or in the built-in table.
func keepCities(r *placement.Request, names []string, gazetteer *cities.Cities) error {
	for _, name := range names {
		at := slices.IndexFunc(r.Cities, func(c placement.Place) bool {
			return cities.Fold(c.City) == cities.Fold(name) || c.ID != "" && c.ID == name
		})
		if at < 0 {
			city, found := gazetteer.Find(name, "", "")
			if !found {
				return usagef("--keep %s: there is no such city; check the spelling, or give it with its coordinates in a list of --cities", name)
			}
			at = len(r.Cities)
			r.Cities = append(r.Cities, placement.Place{City: city.Name, Country: city.Country, Latitude: city.Latitude, Longitude: city.Longitude})
		}
		if !slices.Contains(r.Keep, at) {
			r.Keep = append(r.Keep, at)
		}
	}
	return nil
}

// planningProgress prints progress every few seconds, and cancels the planning with the context.
func (a *app) planningProgress(ctx context.Context) placement.ProgressFunc {
	last := time.Now()
	return func(locations int, fraction float64) error {
		if time.Since(last) >= progress.ReportEvery {
			last = time.Now()
			fmt.Fprintf(a.err, "planning: %d locations, %.1f %% of the users\n", locations, fraction*100)
		}
		return ctx.Err()
	}
}
