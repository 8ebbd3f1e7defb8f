"""Translates ``storage_options``, with the names of s3fs (which Dask uses) or of obstore, into obstore's options.

An option is mapped, or ignored because it only tunes s3fs or botocore. Any other is refused by name: it may be there
for security. No error quotes a value.
"""

import base64
import os
import re
from collections.abc import Mapping
from datetime import timedelta
from pathlib import Path
from typing import Any

from superlearner._util.durations import as_seconds
from superlearner.errors import InvalidSpec

#: Aliases of obstore's options, from obstore, s3fs and botocore.
_ALIASES = {
    alias: name
    for name, aliases in {
        "access_key_id": "key username aws_access_key_id",
        "secret_access_key": "secret password aws_secret_access_key",
        "session_token": "token aws_token aws_session_token",
        "skip_signature": "anon",
        "endpoint": "endpoint_url aws_endpoint aws_endpoint_url",
        "region": "region_name aws_region",
        "request_payer": "requester_pays requestpayer",
        "server_side_encryption": "serversideencryption",
        "sse_kms_key_id": "ssekmskeyid",
        "sse_bucket_key_enabled": "bucketkeyenabled",
        "checksum_algorithm": "checksumalgorithm",
    }.items()
    for alias in aliases.split()
}
_IGNORED = {
    *("default_block_size", "default_cache_type", "default_fill_cache", "fixed_upload_size", "version_aware"),
    *("cache_regions", "use_listings_cache", "listings_expiry_time", "skip_instance_cache", "asynchronous"),
    *("max_concurrency", "max_pool_connections", "retries", "tcp_keepalive", "user_agent_extra"),
    *("request_checksum_calculation", "response_checksum_validation"),
}
#: Dictionaries that hold further options.
_NESTED = ("client_kwargs", "config", "config_kwargs", "s3", "s3_additional_kwargs")


def flatten(options: Any, what: str = "storage_options") -> dict[str, Any]:
    """Return all options on one level, with aliases resolved.

    >>> flatten({"key": "id", "config_kwargs": {"s3": {"addressing_style": "path"}, "retries": {}}})
    {'access_key_id': 'id', 'addressing_style': 'path'}
    """
    if not isinstance(options, Mapping):
        raise InvalidSpec(f"{what} must be a dictionary; nothing was changed.")
    flat: dict[str, Any] = {}
    for name, value in options.items():
        if value is None or name in _IGNORED:
            continue
        if name in _NESTED:
            flat |= flatten(value, f"{what}[{name!r}]")
        elif name in {"client_options", "retry_config"} and not isinstance(value, Mapping):
            raise InvalidSpec(f"{what}[{name!r}] must be a dictionary; nothing was changed.")
        elif name in {"connect_timeout", "read_timeout"}:
            flat[name] = as_seconds(value)
        else:
            flat[_ALIASES.get(str(name).lower(), str(name))] = value
    if not re.fullmatch(r"https?://[^\s@]+", str(flat.get("endpoint", "https://default"))):
        raise InvalidSpec(
            'The endpoint in storage_options must be a URL such as "https://host:9000", without credentials; '
            "nothing was changed."
        )
    return flat


def for_obstore(flat: Mapping[str, Any], bucket: str) -> dict[str, Any]:
    """Return this process's arguments for ``S3Store``, which rejects any remaining unknown options.

    ``read_timeout`` is left for the caller, because it depends on the request.
    """
    options = dict(flat)
    variables = (os.environ.get(f"AWS_ENDPOINT{suffix}") for suffix in ("_URL_S3", "_URL", ""))
    endpoint = options.get("endpoint") or next(filter(None, variables), "")
    if options.pop("use_ssl", False) and endpoint.startswith("http://"):
        raise _refused("use_ssl", "the endpoint begins with http://")
    if options.pop("signature_version", "s3v4") not in {"s3v4", "v4"}:
        raise _refused("signature_version", "only s3v4 is supported")
    if options.pop("addressing_style", None) == "virtual":
        options["virtual_hosted_style_request"] = True
        if endpoint:  # obstore expects the bucket in it
            options["endpoint"] = endpoint.replace("://", f"://{bucket}.", 1)
    if key := options.pop("SSECustomerKey", None):
        options.pop("SSECustomerAlgorithm", None)  # there is only one
        encoded = base64.b64encode(key.encode() if isinstance(key, str) else key).decode()
        options |= {"server_side_encryption": "sse-c", "sse_customer_key_base64": encoded}
    encryption = options.get("server_side_encryption", os.environ.get("AWS_SERVER_SIDE_ENCRYPTION", ""))
    if "sse_kms_key_id" in options and not encryption.startswith("aws:kms"):  # obstore would ignore the key
        raise _refused("SSEKMSKeyId", 'it needs ServerSideEncryption="aws:kms"')
    options["client_options"] = _take_http_options(options, endpoint) | options.get("client_options", {})
    return _override_environment(options)


def _take_http_options(options: dict[str, Any], endpoint: str) -> dict[str, Any]:
    http: dict[str, Any] = {}
    if (verify := options.pop("verify", True)) is False:
        http["allow_invalid_certificates"] = True
    elif verify is not True:
        try:
            http["root_certificate"] = Path(verify).read_bytes()
        except OSError, TypeError:
            raise _refused("verify", "it is not a boolean, nor the path of a readable file") from None
    if proxy := options.pop("proxies", {}).get("http" if endpoint.startswith("http://") else "https"):
        http["proxy_url"] = proxy
    if "connect_timeout" in options:
        http["connect_timeout"] = timedelta(seconds=float(options.pop("connect_timeout")))
    return http


def _refused(name: str, why: str) -> InvalidSpec:
    return InvalidSpec(
        f"The option {name!r} in storage_options cannot be honoured: {why}; nothing was changed."
    )


def _override_environment(options: dict[str, Any]) -> dict[str, Any]:
    """Add options so that no ``AWS_*`` variable alters the given endpoint or keys."""
    if "endpoint" in options and "AWS_ENDPOINT_URL_S3" in os.environ:  # obstore prefers it to `endpoint`
        options.setdefault("aws_endpoint_url_s3", options["endpoint"])
    keys = {name: options.get(name) for name in ("access_key_id", "secret_access_key")}
    if all(keys.values()) and "session_token" not in options and "AWS_SESSION_TOKEN" in os.environ:
        # That token belongs to other keys, and no option unsets it.
        options.setdefault("credential_provider", lambda: {**keys, "token": None, "expires_at": None})
    return options
