package call

import (
	"cmp"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/region"
)

// CheckPolicy refuses a call that would show data to a location from which the region's policy keeps it. It uses the receiver's own copy
// of the policy, and sets in.Info and in.Leaves. The caller may be nil. A feed, which outlasts its call, checks again for each item.
func CheckPolicy(regions Regions, in *Inbound, caller *Caller, shows region.Data) error {
	if in.Region == "" {
		return nil
	}
	all, err := regions.List(in.Tenant, in.Ref.Fabric)
	if err != nil {
		return err
	}
	if in.Info, err = Find(all, in.Region); err != nil {
		return err
	}
	isOutside := func(location string) bool { return location != "" && !slices.Contains(in.Info.Locations, location) }
	via := ""
	if caller != nil {
		via = caller.Via
	}
	in.Leaves = in.Outsider || !in.Info.Member || isOutside(in.From) || isOutside(via)
	switch {
	case in.MayShow(shows):
		return nil
	case !in.Info.Member && !isOutside(in.From) && !isOutside(via): // another member may answer
		return ErrNotMember
	}
	return OutsideError(regions, in.Ref, in.Info)
}

// Find returns a region from the result of Regions.List.
func Find(all []Info, name string) (Info, error) {
	if i, ok := slices.BinarySearchFunc(all, name, func(i Info, name string) int { return strings.Compare(i.Name, name) }); ok {
		return all[i], nil
	}
	return Info{}, errcode.Fail(errcode.RegionNotFound, "the fabric has no region %s", errcode.Quote(name))
}

// OutsideError returns the error that redirects a client to the members of a region.
func OutsideError(regions Regions, ref Ref, info Info) error {
	reason := "its policy for other locations is " + string(cmp.Or(info.Outside, region.Refuse))
	if info.Releases(region.RowData) {
		reason = "this kind or size of request cannot be forwarded"
	}
	e := errcode.Fail(errcode.OutsideRegion, "region %s is at %s, and %s", info.Name, strings.Join(info.Locations, ", "), reason)
	e.Region, e.URLs = info.Name, regions.URLs(ref)
	return e
}
