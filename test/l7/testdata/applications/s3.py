"""Stores and reads objects with awkward keys at the endpoint that the argument names."""
import sys

import boto3
import botocore.config

s3 = boto3.client("s3", endpoint_url=sys.argv[1], region_name="here", aws_access_key_id="id", aws_secret_access_key="secret",
                  config=botocore.config.Config(signature_version="s3v4", retries={"max_attempts": 0}))
for key in ["/lead", "a//b", "a/./b", "dir\\f", "d=2026%2F01/p"]:
    s3.put_object(Bucket="bucket", Key=key, Body=key.encode(), Metadata={"owner": "me"})
    got = s3.get_object(Bucket="bucket", Key=key)
    assert (got["Body"].read().decode(), got["Metadata"]) == (key, {"owner": "me"}), got
