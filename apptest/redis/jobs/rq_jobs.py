"""Enqueues the jobs of RQ whose numbers it is given."""
import os
import sys

from redis import Redis
from rq import Queue

from work import work

queue = Queue(connection=Redis.from_url(os.environ["REDIS_URL"]))
for number in sys.argv[1:]:
    queue.enqueue(work, int(number))
