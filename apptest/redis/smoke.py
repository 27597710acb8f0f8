"""redis-py and Django's cache against the server at a URL. smoke.js runs it."""

import sys

import redis
from django.conf import settings
from django.core.cache import cache

url = sys.argv[1]

for protocol in (2, 3):
    client = redis.Redis.from_url(f"{url}/{protocol + 2}", protocol=protocol)
    assert client.info()["redis_version"].startswith("7.0")
    assert client.pipeline().set("n", 1).hset("h", "a", b"\xff").hgetall("h").execute() == [True, 1, {b"a": b"\xff"}]

    def double(pipe):
        n = int(pipe.get("n"))
        pipe.multi()
        pipe.set("n", 2 * n)

    client.transaction(double, "n")
    assert client.get("n") == b"2"
    assert sorted(client.scan_iter()) == [b"h", b"n"]
    with client.lock("lock", timeout=60):
        assert not client.lock("lock").acquire(blocking=False)
    assert not client.exists("lock")

settings.configure(CACHES={"default": {"BACKEND": "django.core.cache.backends.redis.RedisCache", "LOCATION": f"{url}/6"}})
cache.set("user", {"name": "ana"}, 60)
assert cache.get("user") == {"name": "ana"}
assert cache.add("hits", 1) and not cache.add("hits", 5)
assert cache.incr("hits", 2) == 3
cache.set_many({"a": b"\x00\xff", "b": None}, 60)
assert cache.get_many(["a", "b", "c"]) == {"a": b"\x00\xff", "b": None}
assert cache.touch("a", None) and cache.delete("b")
cache.clear()
assert not cache.has_key("a")
print("passed")
