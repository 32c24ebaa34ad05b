"""The partitions of AWS, and the addresses of its services. A test compares them with botocore's for every region."""

import re
from collections.abc import Mapping
from typing import Final

from msgspec import Struct


class Partition(Struct, frozen=True):
    """A group of regions with its own operating company and its own identities.

    Attributes:
        name: Its name in ARNs.
        regions: A pattern for the names of its regions. It must be strict, because a region becomes part of a host name:
            if `s3-us-west-2` passed as a region, a request could reach the S3 bucket of any AWS customer.
        domain: The domain of its services.
        dual_stack_domain: The domain of its services that are reachable by both IPv4 and IPv6.
        registry_domain: The domain of its dual-stack registries; empty if none is known.
    """

    name: str
    regions: str
    domain: str
    dual_stack_domain: str
    registry_domain: str = ""


_REGION_SUFFIX: Final = "-[a-z]{4,9}-[0-9]{1,2}"  # the end of a region's name, such as `-west-1`
PARTITIONS: Final = (
    Partition(
        "aws",
        regions=f"(?!cn)[a-z]{{2}}{_REGION_SUFFIX}",
        domain="amazonaws.com",
        dual_stack_domain="api.aws",
        registry_domain="on.aws",
    ),
    Partition(
        "aws-cn",
        regions=f"cn{_REGION_SUFFIX}",
        domain="amazonaws.com.cn",
        dual_stack_domain="api.amazonwebservices.com.cn",
        registry_domain="on.amazonwebservices.com.cn",
    ),
    Partition(
        "aws-us-gov",
        regions=f"us-gov{_REGION_SUFFIX}",
        domain="amazonaws.com",
        dual_stack_domain="api.aws",
        registry_domain="on.aws",
    ),
    Partition(
        "aws-eusc", regions=f"eusc-de{_REGION_SUFFIX}", domain="amazonaws.eu", dual_stack_domain="api.amazonwebservices.eu"
    ),
    Partition("aws-iso", regions=f"us-iso{_REGION_SUFFIX}", domain="c2s.ic.gov", dual_stack_domain="api.aws.ic.gov"),
    Partition("aws-iso-b", regions=f"us-isob{_REGION_SUFFIX}", domain="sc2s.sgov.gov", dual_stack_domain="api.aws.scloud"),
    Partition(
        "aws-iso-e", regions=f"eu-isoe{_REGION_SUFFIX}", domain="cloud.adc-e.uk", dual_stack_domain="api.cloud-aws.adc-e.uk"
    ),
    Partition(
        "aws-iso-f", regions=f"us-isof{_REGION_SUFFIX}", domain="csp.hci.ic.gov", dual_stack_domain="api.aws.hci.ic.gov"
    ),
)
DEFAULT_PARTITION: Final = PARTITIONS[0]


def partition_of(region: str) -> Partition | None:
    """Return the partition of a region; None if the string is not the name of a region."""
    return next((partition for partition in PARTITIONS if re.fullmatch(partition.regions, region)), None)


def endpoint_variable(service: str) -> str:
    """Return the environment variable that sets the address of a service."""
    return f"AWS_ENDPOINT_URL_{service.upper().replace('-', '_')}"


def service_address(
    environment: Mapping[str, str], service: str, region: str, *, fips: bool = False, dual_stack: bool = False
) -> str:
    """Return the address of `sts`, `ecr`, `ecr-public`, `kms`, or the revocation API of `signer`.

    The environment can name another address, or turn on `fips` and `dual_stack`, as for the SDKs.
    """
    if configured_address := environment.get(endpoint_variable(service)) or environment.get("AWS_ENDPOINT_URL"):
        return configured_address
    partition = partition_of(region) or DEFAULT_PARTITION
    fips = fips or environment.get("AWS_USE_FIPS_ENDPOINT", "").lower() == "true"
    dual_stack = dual_stack or environment.get("AWS_USE_DUALSTACK_ENDPOINT", "").lower() == "true"
    if service == "ecr-public":
        fips = False  # it has no FIPS address
    if service == "sts" and partition.name == "aws-us-gov" and not dual_stack:
        fips = False  # in GovCloud, the ordinary address of STS is also its FIPS address
    # The start of the host name, for example `sts`, `kms-fips`, `data-signer` or `api.ecr`.
    label = f"{service}-fips" if fips else service
    if service == "signer":
        label = f"data-{label}"
    elif service.startswith("ecr") and not dual_stack:
        label = f"api.{label}"
    domain = partition.dual_stack_domain if dual_stack else partition.domain
    return f"https://{label}.{region}.{domain}/"
