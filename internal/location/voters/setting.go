package voters

import (
	"context"
	"slices"
	"strconv"
	"strings"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/internal/location/directory"
	"github.com/selvedge-db/selvedge/value"
)

// settingKey is that of the document {voters: "NONCE NAME NAME NAME"} in the directory's collection of locations. It has one text, so that
// concurrent choices do not mix.
const settingKey = "planet:voters"

// Write names the voters, or none. With a new nonce, the same names form a new group.
func Write(ctx context.Context, system *fabric.Fabric, names []string, nonce uint32) error {
	setting := strings.Join(slices.Insert(slices.Sorted(slices.Values(names)), 0, strconv.FormatUint(uint64(nonce), 16)), " ")
	write := fabric.NewWrite(fabric.Upsert, directory.LocationsCollection, settingKey, value.Object().With("voters", value.String(setting)))
	_, err := system.Commit(ctx, fabric.Transaction{Writes: []fabric.Write{write}})
	return err
}

// Named returns the group that fabrics should use: the latest incarnations of the locations that the directory names. So it changes when
// one of them joins the planet again.
func (s *Service) Named() (group member.Voters, _ error) {
	system := s.Directory().System
	if system == nil {
		return group, directory.ErrNoDirectory
	}
	v := system.View()
	defer func() { _ = v.Close() }()
	stored, found, err := v.Get(directory.LocationsCollection, settingKey)
	if !found {
		return group, err
	}
	doc, err := directory.DecodeEntry(stored)
	setting, _ := doc.Get("voters")
	words := strings.Fields(setting.Str())
	if len(words) < 2 || len(words) > 1+len(group.Origins) {
		return group, err
	}
	nonce, err := strconv.ParseUint(words[0], 16, 32)
	group.Nonce = uint32(nonce)
	_, planet := system.Known()
	for i, name := range words[1:] {
		var latest member.Member
		for _, m := range planet.Members() {
			if m.Name == name && m.Incarnation >= latest.Incarnation {
				latest = m
			}
		}
		if group.Origins[i] = latest.Origin; latest.Origin == 0 { // the table is being copied
			return member.Voters{}, directory.ErrNoDirectory
		}
	}
	return group, err
}

// Members returns the voters of a group as members of the system fabric. Some may be evicted.
func (s *Service) Members(group member.Voters) (members []member.Member) {
	var planet member.Table
	if system := s.Directory().System; system != nil {
		_, planet = system.Known()
	}
	for _, o := range group.All() {
		m, _ := planet.ByOrigin(o)
		members = append(members, m)
	}
	return members
}
