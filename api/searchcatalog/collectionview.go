package searchcatalog

import (
	"context"

	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/value"
)

// CollectionViewPrefix, followed by the name of a collection, names the view that jsC8 and pyC8 manage field by field.
const CollectionViewPrefix = "c8search_view_"

// SetSearch adds a field to the view of a collection, or removes it. The view exists while it has a field.
func (c *Catalog) SetSearch(ctx context.Context, collection, field string, enable bool) error {
	path, err := value.ParsePath(field)
	if err != nil || field == "" || len(path) > value.DefaultLimits.Depth/2 {
		return invalid("field is %s: want the path of a field", errcode.Quote(field))
	}
	if _, err := c.administeredCollection(collection); err != nil {
		return err
	}
	name := CollectionViewPrefix + collection
	linking := func(link value.Value) value.Value {
		return value.Object().With("links", value.Object().With(collection, link))
	}
	return c.change(ctx, func() error {
		old, err := c.administeredView(ctx, name)
		switch {
		case err == nil:
		case errcode.From(err).Code != errcode.ViewNotFound:
			return err
		case !enable:
			return nil
		default:
			_, err = c.create(ctx, name, TypeSearch, linking(withField(value.Null(), path, true)))
			return err
		}
		link := withField(member(member(old.Properties, "links"), collection), path, enable)
		if link.IsNull() && len(old.Links) == 1 && old.indexOf(collection) != "" {
			return c.drop(ctx, name)
		}
		_, err = c.replace(ctx, old, "", old.patched(linking(link)))
		return err
	})
}

// withField adds a path to the nested fields of a link, or removes it. Null stands for a link that indexes nothing.
func withField(link value.Value, path value.Path, enable bool) value.Value {
	switch {
	case !enable && len(path) == 0:
		return value.Null()
	case !enable && member(member(link, "fields"), path[0]).IsNull():
		return link
	case link.IsNull():
		link = value.Object()
	}
	if len(path) == 0 {
		return link
	}
	fields := member(link, "fields")
	if fields.IsNull() {
		fields = value.Object()
	}
	if child := withField(member(fields, path[0]), path[1:], enable); !child.IsNull() {
		fields = fields.With(path[0], child)
	} else if fields = fields.Without(path[0]); fields.Len() == 0 && !member(link, "includeAllFields").Bool() {
		return value.Null()
	}
	return link.With("fields", fields)
}
