package api

import (
	"context"
	"errors"

	"github.com/selvedge-db/selvedge/access/policy"
	"github.com/selvedge-db/selvedge/replication"
)

// TruncateOptions are the options of TruncateAndWarn.
type TruncateOptions struct {
	KeyValue bool   // the collection must hold key-values
	Group    string // removes only the key-values of this group, and returns no CollectionInfo
	Atomic   bool   // fail, and remove nothing, rather than take several transactions
}

// Truncate removes all documents of a collection.
func (s *Service) Truncate(ctx context.Context, c *Call, name string) (CollectionInfo, error) {
	info, _, err := TruncateAndWarn(ctx, s, c, name, TruncateOptions{})
	return info, err
}

// TruncateAndWarn is Service.Truncate with options. It returns a warning if readers could see the collection half empty.
func TruncateAndWarn(ctx context.Context, s *Service, c *Call, name string, o TruncateOptions) (info CollectionInfo, warning string, err error) {
	if o.Group != "" {
		split, err := truncateGroup(ctx, s, c, name, o)
		return info, warnOfSplit(split), err
	}
	if o.KeyValue {
		if err := c.keyValue(name); err != nil {
			return info, "", err
		}
	}
	if err := c.may(name, policy.Admin); err != nil {
		return info, "", err
	}
	if err := requireUnrestricted(c, name); err != nil { // an import empties collections as well
		return info, "", err
	}
	if info, err = s.Collection(ctx, c, name); err != nil {
		return info, "", err
	}
	if err := refusePlaced(c.Fabric, name); err != nil {
		return info, "", err
	}
	if err := awaitAllHomes(ctx, s, c, []string{name}); err != nil { // a stale copy lacks documents that must go
		if unmet := (*replication.Unmet)(nil); errors.As(err, &unmet) {
			err = Fail(HomeUnreachable, "nothing was removed: documents of %s have their home at %s, which did not answer", quote(name), locationNames(unmet))
		}
		return info, "", err
	}
	if c.joined != nil {
		return info, "", c.joined.truncate(name)
	}
	split, err := c.Fabric.TruncateChecked(ctx, name, o.Atomic)
	return info, warnOfSplit(split), s.after(c, err)
}

func warnOfSplit(split bool) string {
	if !split {
		return ""
	}
	return "the truncation took several transactions, so readers could see only a part of the rows; an atomic truncation is refused instead"
}
