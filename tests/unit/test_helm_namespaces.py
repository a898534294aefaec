import pytest

from tests.helm.namespaces import isolation_problem


@pytest.mark.parametrize(
    ("uid_map", "interfaces", "problem"),
    [
        ("0 0 4294967295\n", ["lo"], "the user namespace includes the machine's root"),
        ("0 300000 1000\n1000 0 1\n", ["lo"], "the user namespace includes the machine's root"),
        ("0 300000 65536\n", ["lo", "eth0"], "the network namespace has other interfaces: eth0"),
        ("0 300000 65536\n", ["lo"], None),
    ],
)
def test_a_kubelet_starts_only_as_an_unprivileged_user_with_its_own_network(uid_map, interfaces, problem):
    assert isolation_problem(uid_map, interfaces) == problem
