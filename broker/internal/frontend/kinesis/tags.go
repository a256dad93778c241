package kinesis

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"
)

const tagsMax = 50

var tagText = matching(`[\pL\pM\pN\p{Zs}_.:/=+@-]*`)

func checkTagText(text string) error {
	if !tagText.MatchString(text) {
		return invalidArgument.errorf("Tags can contain only letters, digits, spaces and _ . : / = + - @")
	}
	return nil
}

func checkTags(tags map[string]string) (err error) {
	if len(tags) > tagsMax {
		return invalidArgument.errorf("A resource can have at most %d tags.", tagsMax)
	}
	for key, text := range tags {
		err = cmp.Or(err, checkTagText(key+text))
	}
	return err
}

// taggedRef serves both the operations on streams and those on any resource.
type taggedRef struct {
	streamRef
	ResourceARN *string `is:"resourceARN"`
}

func (r taggedRef) resource() (resourceName, error) {
	if r.ResourceARN != nil {
		return parseARN(*r.ResourceARN), nil
	}
	name, err := r.name()
	return resourceName{stream: name}, err
}

type addTagsRequest struct {
	taggedRef
	Tags map[string]string `is:"tags"`
}

func (c *call) addTags(ctx context.Context, req *addTagsRequest) error {
	n, err := req.resource()
	if err != nil {
		return err
	}
	return c.done(c.update(ctx, n, func(r *resource) error {
		if r.Tags == nil {
			r.Tags = map[string]string{}
		}
		maps.Copy(r.Tags, req.Tags)
		return checkTags(r.Tags)
	}))
}

type removeTagsRequest struct {
	taggedRef
	TagKeys []string `is:"tagKeys"`
}

func (c *call) removeTags(ctx context.Context, req *removeTagsRequest) error {
	n, err := req.resource()
	if err != nil {
		return err
	}
	return c.done(c.update(ctx, n, func(r *resource) error {
		for _, key := range req.TagKeys {
			delete(r.Tags, key)
		}
		return checkTagText(strings.Join(req.TagKeys, ""))
	}))
}

type listTagsRequest struct {
	taggedRef
	ExclusiveStartTagKey *string `is:"tagKey"`
	Limit                *int    `is:"tagLimit"`
}

func (c *call) listTags(ctx context.Context, req *listTagsRequest) error {
	n, err := req.resource()
	if err != nil {
		return err
	}
	e, err := c.load(ctx, n)
	if err != nil {
		return err
	}
	keys, last := page(slices.Sorted(maps.Keys(e.Value.Tags)), func(key string) string { return key },
		value(req.ExclusiveStartTagKey), cmp.Or(value(req.Limit), tagsMax))
	return c.ok(object{"HasMoreTags": last != "",
		"Tags": each(keys, func(key string) object { return object{"Key": key, "Value": e.Value.Tags[key]} })})
}
