"""Verifies recorded requests with the Standard Webhooks library, and prints the result of each.

Usage: verify.py REQUESTS.json SECRET
"""

import json
import sys
from pathlib import Path

from standardwebhooks import Webhook, WebhookVerificationError

for request in json.loads(Path(sys.argv[1]).read_bytes()):
    try:
        Webhook(sys.argv[2]).verify(request["body"], request["headers"])
        print("valid")
    except WebhookVerificationError:
        print("invalid")
