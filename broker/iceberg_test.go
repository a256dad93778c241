package broker

import (
	"errors"
	"math"
	"testing"
)

func TestIcebergConfigIsValidated(t *testing.T) {
	for _, c := range []IcebergConfig{{Namespace: "a.b"}, {Cores: -1}, {Cores: math.NaN()}, {MemoryBytes: 1 << 20},
		{Warehouse: "lake"}, {Catalog: "not a URL"}} {
		if err := c.Validate(); !errors.Is(err, ErrConfig) {
			t.Errorf("%+v: %v", c, err)
		}
	}
	for _, c := range []IcebergConfig{{}, {Namespace: "my_lake", Cores: 0.5, MemoryBytes: 64 << 20},
		{Catalog: "http://127.0.0.1:8181", Warehouse: "lake"}} {
		if err := c.Validate(); err != nil {
			t.Errorf("%+v: %v", c, err)
		}
	}
}

func TestEnginesKnowTheStoreByTheirOwnURIs(t *testing.T) {
	for store, want := range map[string]string{
		"":                               "",
		"s3://bucket":                    "s3://bucket",
		"gs://bucket/a/b/":               "gs://bucket/a/b",
		"azblob://account/container":     "abfss://container@account.dfs.core.windows.net",
		"azblob://account/container/a/b": "abfss://container@account.dfs.core.windows.net/a/b",
		"file:///my%20data//objects/":    "file:///my data/objects",
	} {
		if got := (ObjectStoreConfig{URL: store}).engineURI(); got != want {
			t.Errorf("%q: %q, want %q", store, got, want)
		}
	}
}

func TestAnotherBucketKeepsTheEndpointAndCredentials(t *testing.T) {
	for _, c := range []struct{ store, bucket, want string }{
		{"s3://bucket/prefix", "s3://lake", "s3://lake"},
		{"s3://bucket/prefix", "s3://user:secret@lake", ""},
		{"azblob://account/container", "abfss://lake@account.dfs.core.windows.net", "azblob://account/lake"},
		{"azblob://account/container", "abfss://lake@other.dfs.core.windows.net", ""},
	} {
		store := ObjectStoreConfig{URL: c.store, Endpoint: "http://127.0.0.1:9000", CredentialsFile: "keys"}
		got, err := store.withBucket(c.bucket)
		store.URL = c.want
		if (err != nil) != (c.want == "") || err == nil && got != store {
			t.Errorf("%s: %+v, %v", c.bucket, got, err)
		}
	}
}
