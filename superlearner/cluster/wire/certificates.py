"""Recognises an expired TLS certificate, which Dask reports as a mismatch or as a closed connection."""

from __future__ import annotations

from datetime import UTC, datetime
from pathlib import Path
from typing import TYPE_CHECKING

from superlearner.errors import ClusterNotFound

if TYPE_CHECKING:
    from distributed import Security

#: OpenSSL's ``X509_V_ERR_CERT_NOT_YET_VALID`` and ``X509_V_ERR_CERT_HAS_EXPIRED``.
_OUT_OF_DATE = {9: "is not valid yet", 10: "has expired"}
RENEW = "check the clock; if it is right, renew the certificate and restart the processes that use it"


def is_encrypted(address: str) -> bool:
    """Return whether connections to `address` need TLS keys."""
    scheme, _, _ = address.rpartition("://")
    if not scheme:  # Dask's configuration decides
        from superlearner.cluster.dask_compat.helpers import parse_address

        scheme, _ = parse_address(address)
    return "tls" in scheme or scheme in {"wss", "gateway"}


def why_expired(
    error: BaseException, address: str, security: Security | None = None, peer: str = "scheduler"
) -> str | None:
    """Return which certificate has expired, after a client's connection failed with `error`; None if none has."""
    if not is_encrypted(address):
        return None  # Dask's configuration may name certificates anyway
    import ssl  # on use, like Dask: a browser has neither

    # The client's own files come first: a server that rejects them may close the connection without saying why.
    files = {} if security is None else security.get_tls_config_for_role("client")
    own = _expiry_dates(files.get("cert"))[:1]  # the others are its issuers
    authorities = _expiry_dates(files.get("ca_file"))
    for name, dates in (("this client's TLS certificate", own), ("the TLS CA certificate", authorities)):
        if dates and max(dates) < datetime.now(UTC):
            return f"{name} expired on {max(dates):%Y-%m-%d at %H:%M} UTC"
    cause: BaseException | None = error
    while cause is not None:
        if isinstance(cause, ssl.SSLCertVerificationError) and cause.verify_code in _OUT_OF_DATE:
            return f"the TLS certificate of the {peer}, or of its issuer, {_OUT_OF_DATE[cause.verify_code]}"
        if isinstance(cause, ssl.SSLError) and "ALERT_CERTIFICATE_EXPIRED" in str(cause):
            return f"the {peer} reports that this client's TLS certificate has expired"
        cause = cause.__cause__
    return None


def raise_if_expired(address: str, error: BaseException, security: Security | None = None) -> None:
    """Raise `ClusterNotFound` if an expired certificate explains why a connection to a scheduler failed."""
    if (reason := why_expired(error, address, security)) is not None:
        refusal = ClusterNotFound(f"Cannot connect to {address}: {reason}. Nothing was changed there.")
        refusal.advice = f"{RENEW.capitalize()}."
        raise refusal from None


def _expiry_dates(source: str | Path | None) -> list[datetime]:
    """Return when each certificate in a PEM file or string expires; nothing if it cannot be read."""
    if source is None:
        return []
    from cryptography import x509

    try:
        pem = str(source).encode() if "\n" in str(source) else Path(source).read_bytes()
        return [certificate.not_valid_after_utc for certificate in x509.load_pem_x509_certificates(pem)]
    except OSError, ValueError:
        return []
