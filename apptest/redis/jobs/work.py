"""The job of the queues in Python: it reports to the test, which decides when it ends."""
import os
import urllib.request


def work(number):
    urllib.request.urlopen(f"{os.environ['REPORT_URL']}/{number}").close()
    return number
