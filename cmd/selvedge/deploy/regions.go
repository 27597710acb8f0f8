package deploy

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/api/definition"
)

// fitRegions lets a project that is written for production run on a development cluster. The project may restrict rows to a region,
// a named list of locations such as eu = [fra, par], and the cluster may lack those locations. fitRegions drops the missing ones, and
// gives the cluster's first location to a region that would be left with none. It returns a warning line for each changed region.
func (d *Deployment) fitRegions(cluster []Location) (warnings string, err error) {
	var sections map[string]json.RawMessage
	if err := json.Unmarshal(d.request.Definition, &sections); err != nil || sections["regions"] == nil {
		return "", err
	}
	var regions map[string]definition.Region // loading the project has rejected unknown fields
	if err := json.Unmarshal(sections["regions"], &regions); err != nil {
		return "", fmt.Errorf("regions: %w", err)
	}
	for _, name := range slices.Sorted(maps.Keys(regions)) {
		r := regions[name]
		var present, absent []string
		for _, location := range r.Locations {
			if slices.ContainsFunc(cluster, func(l Location) bool { return l.Name == location }) {
				present = append(present, location)
			} else {
				absent = append(absent, location)
			}
		}
		if len(absent) == 0 {
			continue
		}
		if r.Locations = present; len(present) == 0 {
			r.Locations = []string{cluster[0].Name}
		}
		regions[name] = r
		warnings += fmt.Sprintf("warning: region %s runs at %s, because this planet lacks %s; --locations chooses its locations\n", name, strings.Join(r.Locations, ", "), strings.Join(absent, ", "))
	}
	if sections["regions"], err = json.Marshal(regions); err == nil {
		d.request.Definition, err = json.Marshal(sections)
	}
	return warnings, err
}
