"""`sigward verify` and `sigward explain` against a running registry."""

import base64
import io
import json
import sys
from collections.abc import AsyncIterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest
import yaml

from controller.tools.demo.images import ImageBuilder
from controller.tools.demo.registry import EmbeddedRegistry
from controller.tools.demo.signer import Signer, Style
from controller.tools.demo.signing_keys import SigningKey
from tests.support.drivers.commandline import CommandResult, run, sigward
from tests.support.servers.authentication import Account, BasicAuthentication
from tests.support.signers.keys import private_pem

CYCLONEDX = "https://cyclonedx.org/bom"


@dataclass(frozen=True, slots=True)
class World:
    """A registry with images, and a directory with keys."""

    registry: EmbeddedRegistry
    images: ImageBuilder
    signer: Signer
    folder: Path
    release: SigningKey
    other: SigningKey

    @property
    def insecure(self) -> tuple[str, str]:
        return "--insecure-registry", self.registry.host

    def name(self, path: str) -> str:
        return f"{self.registry.host}/{path}"

    def key(self, name: str) -> Path:
        return self.folder / f"{name}.pub"

    async def verify(self, *arguments: object, command: str = "verify") -> CommandResult:
        return await sigward(command, *arguments, *self.insecure)

    def write(self, name: str, content: Any) -> Path:
        path = self.folder / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(content if isinstance(content, str) else yaml.safe_dump(content), encoding="utf-8")
        return path

    def policy(self, name: str = "corp", **spec: Any) -> dict[str, Any]:
        return {
            "apiVersion": "sigward.dev/v1alpha1",
            "kind": "ClusterTrustPolicy",
            "metadata": {"name": name},
            "spec": {
                "match": {"images": [f"{self.registry.host}/**"]},
                "authorities": [{"name": "release", "keys": [{"pem": self.release.public_pem}]}],
                **spec,
            },
        }


@pytest.fixture
async def world(tmp_path: Path) -> AsyncIterator[World]:
    async with EmbeddedRegistry() as registry:
        release, other = SigningKey.generate(), SigningKey.generate()
        own = World(registry, ImageBuilder(registry), Signer(registry), tmp_path, release, other)
        own.key("release").write_text(release.public_pem, encoding="utf-8")
        own.key("other").write_text(other.public_pem, encoding="utf-8")
        own.signer.sign(own.images.image("shop/web", "1"), release)
        own.signer.sign(own.images.image("shop/bundled", "1"), release, style=Style.BUNDLE)
        own.signer.sign(own.images.image("shop/both", "1"), release, other)
        own.signer.sign(own.images.image("shop/wrong", "1"), other)
        own.images.image("shop/unsigned", "1")
        yield own


def codes(document: dict[str, Any]) -> list[str]:
    """Reason codes of all requirements and policies that deny."""
    found = []
    for image in document["images"]:
        for policy in image["policies"]:
            if policy["reason"]:
                found.append(policy["reason"]["code"])
            found += [r["reason"]["code"] for r in policy["requirements"] if r["effect"] == "Deny"]
    return found


@pytest.mark.parametrize("path", ["shop/web:1", "shop/bundled:1"])
async def test_a_signed_image_passes_and_its_signer_is_shown(world: World, path: str) -> None:
    ran = await world.verify(world.name(path), "--key", world.key("release"))
    assert ran.code == 0
    assert ran.lines[0] == f"✓ {world.name(path)}"
    assert f"pass, by release (key SHA256:{world.release.fingerprint[:12]}…)" in ran.out
    assert ran.err == ""


@pytest.mark.parametrize(("path", "code"), [("shop/unsigned:1", "NoEvidence"), ("shop/wrong:1", "WrongKey")])
async def test_an_image_without_a_trusted_signature_is_refused(world: World, path: str, code: str) -> None:
    ran = await world.verify(world.name(path), "--key", world.key("release"), "-o", "json")
    assert ran.code == 1
    assert codes(ran.document) == [code]
    assert ran.document["images"][0]["next"] == 'use an image signed by "release"'


async def test_a_refused_image_determines_the_exit_code(world: World) -> None:
    ran = await world.verify(
        world.name("shop/web:1"), world.name("shop/unsigned:1"), "127.0.0.1:1/gone:1", "--key", world.key("release")
    )
    assert ran.code == 1
    assert ran.lines[-1] == "3 images: 1 allowed, 1 refused, 1 undecided"


async def test_an_unreachable_registry_is_undecided(world: World) -> None:
    await world.registry.stop()
    ran = await world.verify(world.name("shop/web:1"), "--key", world.key("release"), "-o", "json")
    assert ran.code == 3
    assert codes(ran.document) == ["Unreachable"]
    assert ran.document["result"] == "Undecided"


async def test_a_registry_without_tls_needs_the_flag_insecure_registry(world: World) -> None:
    ran = await sigward("verify", world.name("shop/web:1"), "--key", world.key("release"), "-o", "json")
    assert (ran.code, codes(ran.document)) == (3, ["Unreachable"])
    host = world.registry.host
    advice = f"if {host} has no TLS, add --insecure-registry {host}"
    assert ran.document["images"][0]["next"] == advice
    for command, more in (
        ("explain", ("--key", world.key("release"))),
        ("tree", ()),
        ("record", ("-o", world.folder / "r")),
    ):
        ran = await sigward(command, world.name("shop/web:1"), *more)
        assert ran.code == 3
        assert advice in ran.out + ran.err
    done = await sigward(
        "tree", world.name("shop/web:1"), *advice.partition("add ")[2].split()
    )  # the advised flag works as printed
    assert done.code == 0


async def test_a_signature_by_any_key_suffices_unless_a_threshold_is_given(world: World) -> None:
    both = ("--key", world.key("release"), "--key", world.key("other"))
    assert (await world.verify(world.name("shop/wrong:1"), *both)).code == 0
    ran = await world.verify(world.name("shop/wrong:1"), *both, "--threshold", 2, "-o", "json")
    assert (ran.code, codes(ran.document)) == (1, ["ThresholdNotMet"])
    assert (await world.verify(world.name("shop/both:1"), *both, "--threshold", 2)).code == 0


async def test_a_key_given_twice_is_a_single_signer(world: World) -> None:
    twice = ("--key", world.key("release"), "--key", world.key("release"), "--threshold", 2)
    ran = await world.verify(world.name("shop/both:1"), *twice, "-o", "json")
    assert ran.code != 0


async def test_annotations_must_be_signed(world: World) -> None:
    world.signer.sign(world.images.image("shop/noted", "1"), world.release, annotations={"stage": "prod"})
    image, key = world.name("shop/noted:1"), ("--key", world.key("release"))
    assert (await world.verify(image, *key, "-a", "stage=prod")).code == 0
    ran = await world.verify(image, *key, "-a", "stage=test", "-o", "json")
    assert (ran.code, codes(ran.document)) == (1, ["WrongAnnotation"])


async def test_an_attestation_type_is_required_in_addition_to_a_signature(world: World) -> None:
    image, key = world.images.image("shop/attested", "1"), ("--key", world.key("release"))
    world.signer.attest(image, world.release, predicate_type=CYCLONEDX, predicate={})
    ran = await world.verify(world.name("shop/attested:1"), *key, "--attestation-type", "cyclonedx", "-o", "json")
    assert (ran.code, codes(ran.document)) == (1, ["WrongPredicateType"])  # an attestation does not count as a signature
    world.signer.sign(image, world.release)
    assert (await world.verify(world.name("shop/attested:1"), *key, "--attestation-type", "cyclonedx")).code == 0
    ran = await world.verify(world.name("shop/attested:1"), *key, "--attestation-type", "spdxjson", "-o", "json")
    assert (ran.code, codes(ran.document)) == (1, ["WrongPredicateType"])


async def test_the_printed_policy_gives_the_same_result_as_the_flags(world: World) -> None:
    flags = ("--key", world.key("release"), "--key", world.key("other"), "--threshold", 2, "--attestation-type", "cyclonedx")
    printed = await sigward("verify", world.name("shop/both:1"), *flags, "--print-policy")
    assert printed.code == 0
    document = yaml.safe_load(printed.out)
    assert document["kind"] == "ClusterTrustPolicy"
    assert document["spec"]["match"] == {"images": [world.name("shop/both")]}
    assert "&" not in printed.out  # no anchors
    policy = world.write("printed.yaml", printed.out)
    by_flags = await world.verify(world.name("shop/both:1"), *flags, "-o", "json")
    by_policy = await world.verify(world.name("shop/both:1"), "--policy", policy, "-o", "json")
    name = document["metadata"]["name"]
    assert name.endswith("-shop-both"), "a second one must not replace it"
    assert json.loads(by_policy.out.replace(name, "command-line")) == by_flags.document
    assert by_policy.code == 1
    world.signer.attest(world.images.image("shop/both", "1"), world.other, predicate_type=CYCLONEDX, predicate={})
    assert (await world.verify(world.name("shop/both:1"), "--policy", policy)).code == 0


async def test_each_image_is_evaluated_with_the_matching_policies_of_a_folder(world: World) -> None:
    world.write("policies/corp.yaml", world.policy())
    strict = world.policy("strict", require=[{"name": "listed", "digests": [f"sha256:{'0' * 64}"]}])
    strict["spec"]["match"]["images"] = [world.name("shop/bundled")]
    world.write("policies/strict.yaml", strict)
    policies = ("--policy", world.folder / "policies", "-o", "json")
    assert (await world.verify(world.name("shop/web:1"), *policies)).code == 0
    ran = await world.verify(world.name("shop/bundled:1"), *policies)
    assert (ran.code, codes(ran.document)) == (1, ["DigestNotListed"])
    assert [policy["name"] for policy in ran.document["images"][0]["policies"]] == ["corp", "strict"]


async def test_an_invalid_exception_is_reported(world: World) -> None:
    match = {"images": ["*/**"], "namespaces": ["*"]}
    lists = {"policies": ["*"], "requirements": ["*"], "expiresAt": "2999-01-01T00:00:00Z", "reason": "x"}
    head = {"apiVersion": "sigward.dev/v1alpha1", "kind": "TrustException", "metadata": {"name": "outage"}}
    world.write("p/exception.yaml", {**head, "spec": {"match": match, **lists}})
    world.write("p/corp.yaml", world.policy())
    ran = await world.verify(world.name("shop/unsigned:1"), "--policy", world.folder / "p")
    assert ran.code == 1
    place = f"{world.folder}/p/exception.yaml:1"
    assert f"exception outage ({place}) is invalid and has no effect: spec.expiresAt: is too late" in ran.err


async def test_an_unmatched_image_is_refused_by_default(world: World) -> None:
    about = world.policy()
    about["spec"]["match"]["images"] = ["registry.example.com/**"]
    policy = ("--policy", world.write("policy.yaml", about))
    ran = await world.verify(world.name("shop/web:1"), *policy, "-o", "json")
    assert ran.code == 1
    assert ran.document["images"][0]["reason"]["code"] == "Unmatched"
    assert (await world.verify(world.name("shop/web:1"), *policy, "--unmatched", "allow")).code == 0
    config = world.write("sigward.yaml", {"unmatchedImages": "Warn"})
    ran = await world.verify(world.name("shop/web:1"), *policy, "--config", config, "-o", "json")
    assert (ran.code, ran.document["images"][0]["verdict"]) == (0, "Warn")
    assert ran.document["summary"]["warned"] == 1


async def test_the_namespace_selects_the_matching_policies(world: World) -> None:
    world.write(
        "p/space.yaml", {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "shop", "labels": {"tier": "prod"}}}
    )
    strict = world.policy("prod", require=[{"name": "listed", "digests": [f"sha256:{'0' * 64}"]}])
    strict["spec"]["match"]["namespaceSelector"] = {"matchLabels": {"tier": "prod"}}
    world.write("p/corp.yaml", world.policy())
    world.write("p/prod.yaml", strict)
    policies = ("--policy", world.folder / "p", "-o", "json")
    assert (await world.verify(world.name("shop/web:1"), *policies)).code == 0
    ran = await world.verify(world.name("shop/web:1"), *policies, "--namespace", "shop")
    assert (ran.code, codes(ran.document)) == (1, ["DigestNotListed"])
    ran = await world.verify(world.name("shop/web:1"), *policies, "--namespace", "unknown")
    assert (ran.code, codes(ran.document)) == (3, ["NamespaceUnknown"])


def deployment(world: World, *images: str, name: str = "web", namespace: str | None = "shop") -> dict[str, Any]:
    containers = [{"name": f"c{number}", "image": world.name(image)} for number, image in enumerate(images)]
    metadata = {"name": name, **({"namespace": namespace} if namespace else {})}
    template = {"metadata": {"labels": {"app": name}}, "spec": {"containers": containers}}
    return {"apiVersion": "apps/v1", "kind": "Deployment", "metadata": metadata, "spec": {"template": template}}


async def test_every_document_of_every_manifest_file_is_evaluated(world: World) -> None:
    service = {"apiVersion": "v1", "kind": "Service", "metadata": {"name": "web"}, "spec": {"x": 1}}
    rollout = {"apiVersion": "argoproj.io/v1alpha1", "kind": "Rollout", "metadata": {"name": "web"}}
    text = "---\n".join(
        yaml.safe_dump(d)
        for d in (service, rollout, deployment(world, "shop/web:1"), deployment(world, "shop/wrong:1", name="two"))
    )
    world.write("manifests/a.yaml", text)
    items = {"apiVersion": "v1", "kind": "List", "items": [deployment(world, "shop/unsigned:1", name="three")]}
    world.write("manifests/deep/b.yml", items)
    pods = {"apiVersion": "v1", "kind": "PodList", "items": [{"metadata": {"name": "p"}, "spec": {"volumes": [
        {"name": "v", "image": {"reference": world.name("shop/bundled:1")}}]}}]}  # fmt: skip
    world.write("manifests/c.json", json.dumps(pods))
    world.write("manifests/.hidden/d.yaml", deployment(world, "shop/unsigned:1"))
    world.write("manifests/readme.txt", "no manifest")
    ran = await world.verify(
        "-f", world.folder / "manifests", "--policy", world.write("p.yaml", world.policy()), "-o", "json"
    )
    assert ran.code == 1
    found = [(i["object"]["kind"], i["object"]["name"], i["pointer"], i["result"]) for i in ran.document["images"]]
    assert found == [
        ("Deployment", "web", "/spec/template/spec/containers/0/image", "Pass"),
        ("Deployment", "two", "/spec/template/spec/containers/0/image", "Refused"),
        ("Pod", "p", "/spec/volumes/0/image/reference", "Pass"),
        ("Deployment", "three", "/spec/template/spec/containers/0/image", "Refused"),
    ]
    assert ran.err.rstrip().endswith("may run images: 1 Rollout.argoproj.io")
    assert ran.document["images"][1]["object"]["file"].endswith("a.yaml:28")


async def test_the_text_output_groups_images_by_object(world: World) -> None:
    path = world.write("deploy.yaml", deployment(world, "shop/web:1", "shop/unsigned:1"))
    ran = await world.verify("-f", path, "--key", world.key("release"))
    head, *rest = ran.lines
    if f"({path}:1)" not in head:  # a long path is on a separate line
        head = f"{head} {rest.pop(0).strip(' │')}"
    assert head == f"✗ Deployment shop/web ({path}:1)"
    assert rest[0] == f"├─ ✓ {world.name('shop/web:1')} (c0)"
    assert ran.lines[-1] == "2 images: 1 allowed, 1 refused"


async def test_manifests_are_read_from_standard_input(world: World, monkeypatch: pytest.MonkeyPatch) -> None:
    raw = yaml.safe_dump(deployment(world, "shop/web:1")).encode()
    monkeypatch.setattr(sys, "stdin", io.TextIOWrapper(io.BytesIO(raw)))
    assert (await world.verify("-f", "-", "--key", world.key("release"))).code == 0


async def test_policies_are_read_from_standard_input(world: World, monkeypatch: pytest.MonkeyPatch) -> None:
    """Read the output of `kubectl get -o yaml`: a List, with the fields that the API server adds."""
    written = world.policy()
    written["metadata"] |= {"uid": "0b8ad4e3", "resourceVersion": "12", "creationTimestamp": "2026-11-28T09:00:00Z"}
    listed = {"apiVersion": "v1", "kind": "List", "metadata": {"resourceVersion": ""}, "items": [{**written, "status": {}}]}
    empty = "items: []\nkind: List\napiVersion: v1\n"
    for text, code, message in (
        (yaml.safe_dump(listed), 0, ""),
        (empty, 2, "found no policy"),
        ("spec: [", 2, "standard input:2: not YAML"),
    ):
        monkeypatch.setattr("sys.stdin", io.TextIOWrapper(io.BytesIO(text.encode())))
        ran = await world.verify(world.name("shop/web:1"), "--policy", "-")
        assert (ran.code, message in ran.err) == (code, True), ran.err


async def test_namespace_labels_come_from_the_manifests_unless_the_policies_define_them(world: World) -> None:
    strict = world.policy("prod", require=[{"name": "listed", "digests": [f"sha256:{'0' * 64}"]}])
    strict["spec"]["match"]["namespaceSelector"] = {"matchLabels": {"tier": "prod"}}
    world.write("p/prod.yaml", strict)
    world.write("p/corp.yaml", world.policy())
    space = {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "shop", "labels": {"tier": "prod"}}}
    world.write("m/deploy.yaml", deployment(world, "shop/web:1"))
    world.write("m/space.yaml", {**space, "metadata": {"name": "shop", "labels": {"tier": "test"}}})
    flags = ("-f", world.folder / "m", "--policy", world.folder / "p", "-o", "json")
    assert (await world.verify(*flags)).code == 0
    world.write("p/space.yaml", space)
    ran = await world.verify(*flags)
    assert (ran.code, codes(ran.document)) == (1, ["DigestNotListed"])


async def test_a_private_registry_in_a_manifest_needs_the_flag_private_registry(world: World) -> None:
    path = world.write("deploy.yaml", deployment(world, "shop/web:1"))
    ran = await sigward("verify", "-f", path, "--key", world.key("release"), "-o", "json")
    assert (ran.code, codes(ran.document)) == (3, ["AddressNotAllowed"])
    host = world.registry.host
    assert ran.document["images"][0]["next"] == f"if {host} is an internal registry, add --private-registry {host}"
    ran = await sigward(
        "verify", "-f", path, "--key", world.key("release"), "-o", "json", "--private-registry", world.registry.host
    )
    assert (ran.code, codes(ran.document)) == (3, ["Unreachable"])  # the registry is reached, but has no TLS


async def test_the_credentials_of_docker_login_are_used(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    key = SigningKey.generate()
    (tmp_path / "release.pub").write_text(key.public_pem, encoding="utf-8")
    async with EmbeddedRegistry(authentication=BasicAuthentication(Account("jane", "secret"))) as registry:
        Signer(registry).sign(ImageBuilder(registry).image("shop/web", "1"), key)
        flags = (f"{registry.host}/shop/web:1", "--key", tmp_path / "release.pub", "--insecure-registry", registry.host)
        monkeypatch.setenv("DOCKER_CONFIG", str(tmp_path))
        ran = await sigward("verify", *flags, "-o", "json")
        assert (ran.code, codes(ran.document)) == (3, ["Unauthorized"])
        auth = base64.b64encode(b"jane:secret").decode()
        config = json.dumps({"auths": {registry.host: {"auth": auth}}})
        (tmp_path / "config.json").write_text(config, encoding="utf-8")
        assert (await sigward("verify", *flags)).code == 0


async def test_ambiguous_yaml_outside_of_image_fields_is_accepted(world: World) -> None:
    text = yaml.safe_dump(deployment(world, "shop/web:1")) + "mode: 0644\nenabled: yes\n"
    assert (await world.verify("-f", world.write("d.yaml", text), "--key", world.key("release"))).code == 0


async def test_explain_shows_every_check(world: World) -> None:
    ran = await world.verify(world.name("shop/both:1"), "--key", world.key("release"), command="explain")
    assert ran.code == 0
    assert "cosign signature at tag sha256-" in ran.out
    assert f"✓ release: key SHA256:{world.release.fingerprint[:12]}…" in ran.out
    ran = await world.verify(world.name("shop/wrong:1"), "--key", world.key("release"), command="explain")
    assert ran.code == 1
    assert "no trusted key made this signature (WrongKey)" in ran.out
    ran = await world.verify(world.name("shop/both:1"), "--key", world.key("release"), "-o", "json", command="explain")
    checks = ran.document["images"][0]["policies"][0]["requirements"][0]["checks"]
    assert [check["proved"] for check in checks] == [True, False]


async def test_verify_and_explain_give_the_same_json(world: World) -> None:
    flags = (world.name("shop/wrong:1"), "--key", world.key("release"), "-o", "json")
    verified, explained = await world.verify(*flags), await world.verify(*flags, command="explain")
    assert verified.document == explained.document


def test_invalid_arguments_are_a_usage_error(tmp_path: Path) -> None:
    key = tmp_path / "cosign.pub"
    key.write_text(SigningKey.generate().public_pem, encoding="utf-8")
    private = tmp_path / "cosign.key"
    private.write_text(private_pem(SigningKey.generate()), encoding="utf-8")
    empty = tmp_path / "empty"
    empty.mkdir()
    broken = tmp_path / "broken.yaml"
    broken.write_text("apiVersion: sigward.dev/v1alpha1\nkind: ClusterTrustPolicy\nmetadata: {name: x}\nspec: {mach: {}}\n")
    service = tmp_path / "service.yaml"
    service.write_text("apiVersion: v1\nkind: Service\nmetadata: {name: x}\n")
    for arguments, message in [
        ((), "no image is given"),
        (("x:1",), "no trusted signer is given"),
        (("x:1", "-f", "y", "--key", key), "IMAGE and -f do not work together"),
        (("UPPER:case:1", "--key", key), "image reference"),
        (("x:1", "--key", tmp_path / "none"), "cannot be read"),
        (("x:1", "--key", private), "private key"),
        (("x:1", "--key", key, "--threshold", "2"), "--threshold: cannot be met: expected 1, or more keys; found 2"),
        (("x:1", "--key", key, "--key", key, "--threshold", "2"), "--threshold: cannot be met: expected 1, or more keys"),
        (("x:1", "--key", key, "--threshold", "0"), "--threshold: cannot be met"),
        (("x:1", "--key", key, "-a", "no-equals"), "--annotation: has no name or no value: expected NAME=VALUE"),
        (("x:1", "--key", key, "-a", "a=b", "-a", "a=c"), "--annotation: is given twice: expected NAME=VALUE"),
        (("x:1", "--key", key, "--attestation-type", "no type"), "predicate type"),
        (("x:1", "--policy", empty), "found no policy"),
        (("x:1", "--policy", broken), "broken.yaml:4: spec.mach: unknown field: expected match (did you mean it?)"),
        (("x:1", "--policy", broken, "--threshold", "1"), "--threshold: does not work with --policy"),
        (("x:1", "--policy", broken, "--print-policy"), "--print-policy"),
        (("x:1", "--key", key, "--config", tmp_path / "none"), "settings file"),
        (("x:1", "--key", key, "--insecure-registry", "http://x"), "--insecure-registry"),
        (("-f", service, "--key", key), "no object names an image"),
        (("-f", tmp_path / "none.yaml", "--key", key), "cannot be read"),
    ]:
        ran = run("verify", *arguments)
        assert (ran.code, ran.out) == (2, ""), arguments
        assert message in ran.err, (arguments, ran.err)
        as_json = run("verify", *arguments, "-o", "json")
        assert as_json.document["kind"] == "Error"
        assert as_json.code == 2


@pytest.mark.parametrize(
    ("arguments", "usage", "message"),
    [
        (("lint", "x", "-o", "jsno"), "sigward lint ", "there is no 'jsno'; did you mean json?"),
        (("nonsense",), "sigward ", "(choose from"),
        (("verfy", "x"), "sigward ", "argument COMMAND: there is no 'verfy'; did you mean verify?"),
        (("--verson",), "sigward ", "argument --verson: no such flag; did you mean --version?"),
        (("verify", "x", "--kye", "cosign.pub"), "sigward verify ", "argument --kye: no such flag; did you mean --key?"),
        (("lint", "--stict=1"), "sigward lint ", "argument --stict: no such flag; did you mean --strict?"),  # DIR is missing
        (("lint", "--zzz", "x"), "sigward lint ", "argument --zzz: no such flag; see `sigward lint --help`"),
        (("lint", "-x", "x"), "sigward lint ", "unrecognized arguments: -x"),
        (("verify", "x", "--timeout", "0"), "sigward verify ", "argument --timeout: "),
        (("verify", "x", "--cert", "y"), "sigward verify ", "ambiguous option: --cert"),
    ],
)
def test_a_usage_error_is_one_line_with_the_command(arguments: tuple[str, ...], usage: str, message: str) -> None:
    ran = run(*arguments)
    assert (ran.code, ran.out) == (2, "")
    assert ran.err.startswith(f"{usage.strip()}: error: ")
    assert ran.err.count("\n") == 1
    assert message in ran.err


def test_an_argument_after_two_hyphens_or_with_a_space_is_not_a_flag() -> None:
    assert "image reference '--x'" in run("verify", "--key", "k", "--", "--x").err
    assert "no scenario has these words in its name" in run("demo", "--only", "--no flag").err


@pytest.mark.parametrize("json", [("-o", "json"), ("--output", "json"), ("-ojson",), ("--output=json",)])
def test_usage_errors_of_argparse_are_json_if_the_output_is_json(json: tuple[str, ...]) -> None:
    ran = run("verify", "x", *json, "--timeout", "0")
    assert (ran.code, ran.err) == (2, "")
    assert (ran.document["field"], ran.document["reason"]["code"]) == ("--timeout", "InvalidUsage")
    misspelled = run("verify", "x", "--polcy", *json).document
    assert (misspelled["field"], misspelled["reason"]["message"]) == (
        "--polcy",
        "--polcy: no such flag; did you mean --policy?",
    )


async def test_the_default_for_unmatched_images_is_explained(world: World, tmp_path: Path) -> None:
    policy = world.write("p.yaml", world.policy())
    for flags, explained in (((), True), (("--unmatched", "deny"), False)):
        ran = await world.verify("elsewhere.example.com/x:1", "--policies", policy, *flags)
        assert ran.code == 1
        assert "(Unmatched)" in ran.out
        assert ("--unmatched" in ran.err) is explained


@pytest.mark.parametrize("command", ["verify", "explain", "tree", "batch", "serve", "demo", "verify-bundle"])
def test_the_help_of_every_command_has_examples(command: str) -> None:
    ran = run(command, "--help")
    assert ran.code == 0
    assert f"sigward {command} " in ran.out
    assert "exit status: " in ran.out
    assert command in run("--help").out
