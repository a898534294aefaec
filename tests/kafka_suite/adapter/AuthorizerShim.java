package adapter;

import java.io.IOException;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import org.apache.kafka.common.acl.AclBinding;
import org.apache.kafka.common.acl.AclBindingFilter;
import org.apache.kafka.common.internals.Plugin;
import org.apache.kafka.common.message.CreateAclsRequestData;
import org.apache.kafka.common.message.CreateAclsResponseData;
import org.apache.kafka.common.message.DeleteAclsRequestData;
import org.apache.kafka.common.message.DeleteAclsResponseData;
import org.apache.kafka.common.message.DescribeAclsResponseData;
import org.apache.kafka.common.protocol.Errors;
import org.apache.kafka.common.requests.CreateAclsRequest;
import org.apache.kafka.common.requests.DeleteAclsRequest;
import org.apache.kafka.common.requests.DescribeAclsRequest;
import org.apache.kafka.common.requests.DescribeAclsResponse;
import org.apache.kafka.server.authorizer.AclCreateResult;
import org.apache.kafka.server.authorizer.AclDeleteResult;
import org.apache.kafka.server.authorizer.Authorizer;

/** The shim for a server's {@code Authorizer}, through which tests set up ACLs and wait for them. */
record AuthorizerShim(BlumfeldNode node) implements Shim {
    private static final int ACL_API_VERSION = 3;

    static Optional<Plugin<Authorizer>> pluginOf(BlumfeldNode node) {
        if (!NodeProperties.STANDARD_AUTHORIZER.equals(node.config.originals().get(NodeProperties.AUTHORIZER_KEY))) {
            return Optional.empty();
        }
        Authorizer authorizer = new AuthorizerShim(node).as(Authorizer.class);
        return Optional.of(Plugin.wrapInstance(authorizer, null, NodeProperties.AUTHORIZER_KEY));
    }

    @Override
    @SuppressWarnings("unchecked")
    public Object answer(String method, Object[] args) throws IOException {
        return switch (method) {
            case "acls" -> describe((AclBindingFilter) args[0]);
            case "createAcls" -> create((List<AclBinding>) args[1]);
            case "deleteAcls" -> delete((List<AclBindingFilter>) args[1]);
            default -> UNSUPPORTED;
        };
    }

    private List<AclBinding> describe(AclBindingFilter filter) throws IOException {
        var request = new DescribeAclsRequest.Builder(filter).build().data();
        DescribeAclsResponseData response = node.anyBroker().send(request, ACL_API_VERSION);
        Errors.forCode(response.errorCode()).maybeThrow(); // An error must not look like an empty list.
        return DescribeAclsResponse.aclBindings(response.resources());
    }

    private List<CompletableFuture<AclCreateResult>> create(List<AclBinding> acls) throws IOException {
        var request = new CreateAclsRequestData()
            .setCreations(acls.stream().map(CreateAclsRequest::aclCreation).toList());
        CreateAclsResponseData response = node.anyBroker().send(request, ACL_API_VERSION);
        return response.results().stream()
            .map(result -> new AclCreateResult(Errors.forCode(result.errorCode()).exception()))
            .map(CompletableFuture::completedFuture)
            .toList();
    }

    private List<CompletableFuture<AclDeleteResult>> delete(List<AclBindingFilter> filters) throws IOException {
        var request = new DeleteAclsRequestData()
            .setFilters(filters.stream().map(DeleteAclsRequest::deleteAclsFilter).toList());
        DeleteAclsResponseData response = node.anyBroker().send(request, ACL_API_VERSION);
        return response.filterResults().stream()
            .map(result -> new AclDeleteResult(Errors.forCode(result.errorCode()).exception()))
            .map(CompletableFuture::completedFuture)
            .toList();
    }
}
