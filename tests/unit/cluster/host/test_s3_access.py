"""Where the requests for an S3 store go, and with which keys."""

import pytest

from cluster.config.store import parse_store_url
from cluster.host.s3_access import s3_access
from cluster.seams import StoreError

VARIABLES = {"AWS_ACCESS_KEY_ID": "id", "AWS_SECRET_ACCESS_KEY": "secret", "AWS_SESSION_TOKEN": "token"}


@pytest.fixture
def access(tmp_path):
    def choose(query="", keys=None, **environment):
        return s3_access(parse_store_url(f"s3://logs{query}", keys), {"HOME": str(tmp_path), **environment})

    (tmp_path / ".aws").mkdir()
    (tmp_path / ".aws/config").write_text("[profile work]\nregion = eu-west-1\n[profile sso]\nsso_session = work\n")
    (tmp_path / ".aws/credentials").write_text(
        "[default]\naws_access_key_id = a\naws_secret_access_key = b%\n"
        "[work]\naws_access_key_id = c\naws_secret_access_key = d\n"
    )
    return choose


def test_the_description_names_the_effective_endpoint_and_the_source_of_the_keys(access):
    endpoints = {"AWS_ENDPOINT_URL": "https://all", "AWS_ENDPOINT_URL_S3": "https://s3"}
    assert str(access()) == "Amazon's endpoint, with the keys from the profile default"
    assert str(access(**endpoints)).startswith("https://s3 (from AWS_ENDPOINT_URL_S3), ")
    assert str(access("?endpoint=https://own", ("x", "y"), **endpoints)) == (
        "https://own (from the URL), with the keys from the node's settings"
    )


def test_keys_come_whole_from_the_first_source_that_has_them(access):
    assert access(keys=("x", "y"), **VARIABLES).keys == ("x", "y", None)
    assert access(keys=("id", "secret"), **VARIABLES).keys == ("id", "secret", "token")
    assert access(AWS_PROFILE="work", **VARIABLES).keys == ("id", "secret", "token")
    assert access(AWS_WEB_IDENTITY_TOKEN_FILE="token").keys is None
    assert access(AWS_SESSION_TOKEN="token").keys == ("a", "b%", None)
    assert access(AWS_PROFILE="work").keys == ("c", "d", None)
    assert access(AWS_PROFILE="sso").keys is None


def test_the_region_of_a_profile_comes_last(access):
    assert access(AWS_PROFILE="work").region == "eu-west-1"
    assert access("?region=us-east-2", AWS_PROFILE="work").region is None
    assert access(AWS_PROFILE="work", AWS_REGION="us-east-2").region is None


def test_a_malformed_file_is_named_but_not_quoted(access, tmp_path):
    (tmp_path / ".aws/credentials").write_text("aws_secret_access_key = hidden")
    with pytest.raises(StoreError, match="credentials is malformed") as raised:
        access()
    assert "hidden" not in str(raised.value)


@pytest.mark.parametrize("lines", ["endpoint_url = URL", "services = own\n[services own]\ns3 =\n  endpoint_url = URL"])
@pytest.mark.parametrize("variables", [{}, VARIABLES])
def test_the_endpoint_and_the_region_of_a_profile_do_not_depend_on_its_keys(access, tmp_path, lines, variables):
    (tmp_path / ".aws/config").write_text(f"[default]\nregion = home\n{lines.replace('URL', 'http://minio:9000')}\n")
    assert (access(**variables).endpoint, access(**variables).region) == ("http://minio:9000", "home")
    assert access(AWS_ENDPOINT_URL="https://all", **variables).endpoint == "https://all"
    assert access(keys=("x", "y"), **variables).endpoint is None


@pytest.mark.parametrize("url", ["minio:9000", '"http://minio"', "http://minio\n", "http://:9", "http://minio:90000"])
def test_a_malformed_endpoint_is_refused_with_its_source(access, url):
    with pytest.raises(StoreError, match="endpoint from AWS_ENDPOINT_URL is not a URL such as http://"):
        access(AWS_ENDPOINT_URL=url)
    assert access("?endpoint=https://own", AWS_ENDPOINT_URL=url).endpoint == "https://own"


@pytest.mark.parametrize("url", ["http://my_minio:9000/", "http://[::1]:9000", "https://s3.example.com/under/a-path"])
def test_an_endpoint_may_have_a_port_a_path_and_an_ipv6_address(access, url):
    assert access(AWS_ENDPOINT_URL=url).endpoint == url


@pytest.mark.parametrize("variable", VARIABLES)
def test_a_key_with_the_line_break_of_echo_is_refused_but_not_quoted(access, variable):
    with pytest.raises(StoreError, match=r"keys from AWS_ACCESS_KEY_ID .* line break") as raised:
        access(**VARIABLES | {variable: "hidden\n"})
    assert "hidden" not in str(raised.value)


def test_a_region_must_fit_into_a_header_and_into_amazons_host_name(access):
    with pytest.raises(StoreError, match="is not the name of a region"):
        access(AWS_REGION="home\n", AWS_ENDPOINT_URL="http://minio")
    with pytest.raises(StoreError, match="is not the name of a region"):
        access(AWS_DEFAULT_REGION='"us-east-1"')
    assert access(AWS_REGION="default:cold", AWS_ENDPOINT_URL="http://ceph").region is None


def test_a_misspelt_profile_does_not_select_the_role_of_the_machine(access):
    with pytest.raises(StoreError, match="the profile wrok is in none"):
        access(AWS_PROFILE="wrok")


def test_a_profile_is_found_by_the_other_spellings_of_amazons_tools(access, tmp_path, monkeypatch):
    assert access(AWS_DEFAULT_PROFILE="work").keys == ("c", "d", None)
    monkeypatch.setenv("HOME", str(tmp_path))
    (tmp_path / "other").write_text("[profile default]\nregion = eu-north-1\n")
    assert access(AWS_CONFIG_FILE="~/other").region == "eu-north-1"
