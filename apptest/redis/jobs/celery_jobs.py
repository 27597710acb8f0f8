"""An application of Celery. As a program it enqueues the jobs whose numbers it is given."""
import os
import sys

from celery import Celery

from work import work

app = Celery("celery_jobs", broker=os.environ["REDIS_URL"], backend=os.environ["REDIS_URL"])
job = app.task(name="work")(work)

if __name__ == "__main__":
    for number in sys.argv[1:]:
        job.delay(int(number))
