package localredis_test

import (
	"context"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"golang.org/x/sync/errgroup"

	"leasehold/examples/localredis"
)

// A key exists for its whole TTL, and then expires.
func TestServer_KeysExpire(t *testing.T) {
	server, err := localredis.Start("127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer server.Close()
	c := redis.NewClient(&redis.Options{Addr: server.Address()})
	defer c.Close()

	ttl := 50 * time.Millisecond
	before := time.Now()
	if set, err := c.SetNX(t.Context(), "lock", "a", ttl).Result(); !set || err != nil {
		t.Fatalf("SET NX of a new key = %v, %v; want true", set, err)
	}
	for set := false; !set; {
		if set, err = c.SetNX(t.Context(), "lock", "b", ttl).Result(); err != nil {
			t.Fatal(err)
		}
		if time.Since(before) > time.Minute {
			t.Fatal("the key is still there after a minute")
		}
	}
	if passed := time.Since(before); passed < ttl {
		t.Errorf("the key was gone after %v, with a TTL of %v", passed, ttl)
	}
}

// Several clients run a script concurrently. Each client can set the key three times only if the keys
// that scripts set expire.
func TestServer_KeysSetByScriptsExpire(t *testing.T) {
	server, err := localredis.Start("127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer server.Close()
	set := redis.NewScript(`
if redis.call('EXISTS', KEYS[1]) == 1 then return 0 end
redis.call('SET', KEYS[1], ARGV[1], 'PX', 20)
return 1`)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	var all errgroup.Group
	for i := range 4 {
		all.Go(func() error {
			c := redis.NewClient(&redis.Options{Addr: server.Address(), ContextTimeoutEnabled: true})
			defer c.Close()
			for times := 0; times < 3; {
				done, err := set.Run(ctx, c, []string{"lock"}, i).Int()
				if err != nil {
					return err
				}
				times += done
			}
			return nil
		})
	}
	if err := all.Wait(); err != nil {
		t.Error(err)
	}
}
