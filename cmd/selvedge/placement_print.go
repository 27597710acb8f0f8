package main

import (
	"cmp"
	"fmt"
	"io"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/selvedge-db/selvedge/cmd/selvedge/userfile"
	"github.com/selvedge-db/selvedge/placement"
	"github.com/selvedge-db/selvedge/placement/cities"
)

// placementResult is the JSON form of a plan of locations.
type placementResult struct {
	LimitMs          float64           `json:"withinMilliseconds"`
	Budget           int               `json:"budget"`
	Users            float64           `json:"users"`
	UsersWithin      float64           `json:"usersWithin"` // users within LimitMs of a location
	Share            float64           `json:"shareWithin"` // UsersWithin divided by Users
	Median           float64           `json:"medianMilliseconds"`
	P99              float64           `json:"p99Milliseconds"`
	Locations        []plannedLocation `json:"locations"`
	Next             *nextLocation     `json:"next,omitempty"`
	FarPlaces        int               `json:"farPlaces"` // places with users beyond LimitMs; Far lists the slowest
	Far              []farUsers        `json:"farthest"`
	UnknownUsers     float64           `json:"usersOfUnknownPlaces,omitempty"`
	UnknownPlaces    []string          `json:"unknownPlaces,omitempty"`
	CountryOnlyUsers float64           `json:"usersByCountryAlone,omitempty"`
	Unlisted         []string          `json:"unlistedCities,omitempty"` // unknown cities in known countries
	Regions          []proposedRegion  `json:"regions,omitempty"`
}

type plannedLocation struct {
	ID            string  `json:"id,omitempty"`
	City          string  `json:"city"`
	Country       string  `json:"country,omitempty"`
	Latitude      float64 `json:"latitude"`
	Longitude     float64 `json:"longitude"`
	Kept          bool    `json:"kept,omitempty"` // named by --keep
	Users         float64 `json:"users"`
	UsersOnlyHere float64 `json:"usersOnlyHere"` // users within the limit of this location alone
}

// nextLocation is the best city for one more location. Users and Share are what it would bring within the round-trip limit.
type nextLocation struct {
	City      string  `json:"city"`
	Country   string  `json:"country,omitempty"`
	Latitude  float64 `json:"latitude"`
	Longitude float64 `json:"longitude"`
	Users     float64 `json:"users"`
	Share     float64 `json:"share"`
}

// farUsers are the users of one place whose round trip to the nearest location exceeds the limit.
type farUsers struct {
	City         string  `json:"city"`
	Country      string  `json:"country,omitempty"`
	Latitude     float64 `json:"latitude"`
	Longitude    float64 `json:"longitude"`
	Users        float64 `json:"users"`
	Nearest      string  `json:"nearest"`
	Milliseconds float64 `json:"milliseconds"`
}

// The lengths of the printed lists.
const (
	maxFarListed     = 10
	maxUnknownListed = 10
)

func roundTripMs(d time.Duration) float64 { return float64(d.Microseconds()) / 1000 }

func newPlacementResult(o placementFlags, p *placement.Plan, users *userfile.File, gazetteer *cities.Cities) *placementResult {
	r := &placementResult{LimitMs: roundTripMs(o.maxRoundTrip), Budget: o.budget, Users: p.Users, UsersWithin: p.UsersWithin, Share: p.UsersWithin / p.Users,
		Median: roundTripMs(p.MedianRoundTrip), P99: roundTripMs(p.P99RoundTrip), FarPlaces: len(p.Unserved), CountryOnlyUsers: users.CountryOnlyUsers, Unlisted: users.UnlistedCities, Far: []farUsers{}}
	for _, l := range p.Locations {
		r.Locations = append(r.Locations, plannedLocation{l.ID, l.City, l.Country, l.Latitude, l.Longitude, l.Kept, l.UsersWithin, l.UsersOnlyHere})
	}
	for _, f := range p.Unserved[:min(len(p.Unserved), maxFarListed)] {
		if f.City == "" {
			near := gazetteer.Nearest(f.Latitude, f.Longitude)
			f.City, f.Country = "near "+near.Name, near.Country
		}
		r.Far = append(r.Far, farUsers{f.City, f.Country, f.Latitude, f.Longitude, f.Count, f.Nearest, roundTripMs(f.RoundTrip)})
	}
	if n := p.Next; n != nil {
		r.Next = &nextLocation{n.City, n.Country, n.Latitude, n.Longitude, p.Gain, p.Gain / p.Users}
	}
	for _, row := range users.Unknown {
		r.UnknownUsers += row.Count
		if len(r.UnknownPlaces) < maxUnknownListed {
			r.UnknownPlaces = append(r.UnknownPlaces, cmp.Or(row.City, "(empty)"))
		}
	}
	return r
}

func countLocations(n int) string {
	if n == 1 {
		return "1 location"
	}
	return fmt.Sprintf("%d locations", n)
}

// formatUsers formats a number of users, which may be fractional after a country's users are spread over its cities.
func formatUsers(n float64) string { return strconv.FormatFloat(n, 'f', 0, 64) }

func quotedList(names []string) string {
	quoted := make([]string, len(names))
	for i, name := range names {
		quoted[i] = strconv.Quote(name)
	}
	return strings.Join(quoted, ", ")
}

// formatPercent rounds down, so that 100 % means all.
func formatPercent(fraction float64) string {
	return fmt.Sprintf("%g %%", math.Floor(fraction*1000)/10)
}

func (r *placementResult) print(w io.Writer) {
	fmt.Fprintf(w, "%s of %s users are within %g ms of %s. The median round trip is %.0f ms, 99 %% of the users have %.0f ms or less.\n\n",
		formatPercent(r.Share), formatUsers(r.Users), r.LimitMs, countLocations(len(r.Locations)), r.Median, r.P99)
	t := &table{head: []string{"LOCATION", "COUNTRY", "LATITUDE", "LONGITUDE", "USERS", "ONLY HERE"}}
	for _, l := range r.Locations {
		name := l.City
		if l.ID != "" && l.ID != l.City {
			name += " " + l.ID
		}
		if l.Kept {
			name += " (kept)"
		}
		t.add(name, l.Country, fmt.Sprintf("%.2f", l.Latitude), fmt.Sprintf("%.2f", l.Longitude), formatUsers(l.Users), formatUsers(l.UsersOnlyHere))
	}
	t.print(w)
	if len(r.Far) > 0 {
		fmt.Fprintf(w, "\nUsers who are farther away: %s. The slowest:\n\n", formatUsers(r.Users-r.UsersWithin))
		t := &table{head: []string{"CITY", "COUNTRY", "USERS", "NEAREST", "MS"}}
		for _, f := range r.Far {
			t.add(f.City, f.Country, cmp.Or(strings.TrimLeft(formatUsers(f.Users), "0"), "<1"), f.Nearest, fmt.Sprintf("%.0f", f.Milliseconds))
		}
		t.print(w)
		if more := r.FarPlaces - len(r.Far); more > 0 {
			fmt.Fprintf(w, "and users at %d more places\n", more)
		}
	}
	fmt.Fprintln(w)
	switch {
	case r.Next != nil:
		fmt.Fprintf(w, "One more location, in %s, would bring %s (%s users) more within %g ms.\n", plain([]string{r.Next.City})[0], formatPercent(r.Next.Share), formatUsers(r.Next.Users), r.LimitMs)
	case len(r.Far) > 0:
		fmt.Fprintln(w, "One more location would bring nobody within the limit: no candidate city is close enough to the remaining users.")
	default:
		fmt.Fprintln(w, "Another location is not needed: all users at known places are already within the limit.")
	}
	if r.UnknownUsers > 0 {
		fmt.Fprintf(w, "Users at unknown places (%s) do not count: %s. Check the spelling, or give these rows a latitude and a longitude.\n", formatUsers(r.UnknownUsers), quotedList(r.UnknownPlaces))
	}
	if r.CountryOnlyUsers > 0 {
		fmt.Fprintf(w, "Users of whom only the country is known (%s) count as spread over its cities.\n", formatUsers(r.CountryOnlyUsers))
	}
	if len(r.Unlisted) > 0 {
		fmt.Fprintf(w, "They include users in unrecognized cities: %s. Check the spelling, or give these rows a latitude and a longitude.\n", quotedList(r.Unlisted))
	}
	printProposedRegions(w, r.Regions)
}
