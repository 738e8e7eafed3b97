package adapter;

import java.util.List;
import java.util.concurrent.CompletableFuture;
import org.apache.kafka.common.acl.AclBinding;
import org.apache.kafka.common.acl.AclBindingFilter;
import org.apache.kafka.common.message.CreateAclsRequestData;
import org.apache.kafka.common.message.CreateAclsResponseData;
import org.apache.kafka.common.message.DeleteAclsRequestData;
import org.apache.kafka.common.message.DeleteAclsResponseData;
import org.apache.kafka.common.message.DescribeAclsResponseData;
import org.apache.kafka.common.protocol.Errors;
import org.apache.kafka.common.requests.CreateAclsRequest;
import org.apache.kafka.common.requests.DeleteAclsRequest;
import org.apache.kafka.common.requests.DeleteAclsResponse;
import org.apache.kafka.common.requests.DescribeAclsRequest;
import org.apache.kafka.common.requests.DescribeAclsResponse;
import org.apache.kafka.server.authorizer.AclCreateResult;
import org.apache.kafka.server.authorizer.AclDeleteResult;

/** Stands in for a node's authorizer where tests set up ACLs. It makes no authorization decisions. */
record AclView(Node node) {
    List<AclBinding> acls(AclBindingFilter filter) {
        var response = (DescribeAclsResponseData) node.send(new DescribeAclsRequest.Builder(filter));
        Errors.forCode(response.errorCode()).maybeThrow();
        return DescribeAclsResponse.aclBindings(response.resources());
    }

    List<CompletableFuture<AclCreateResult>> createAcls(Object context, List<AclBinding> acls) {
        return acls.stream().map(this::create).map(CompletableFuture::completedFuture).toList();
    }

    List<CompletableFuture<AclDeleteResult>> deleteAcls(Object context, List<AclBindingFilter> filters) {
        return filters.stream().map(this::delete).map(CompletableFuture::completedFuture).toList();
    }

    private AclCreateResult create(AclBinding acl) {
        var request = new CreateAclsRequestData().setCreations(List.of(CreateAclsRequest.aclCreation(acl)));
        var response = (CreateAclsResponseData) node.send(new CreateAclsRequest.Builder(request));
        Errors.forCode(response.results().get(0).errorCode()).maybeThrow();
        return AclCreateResult.SUCCESS;
    }

    private AclDeleteResult delete(AclBindingFilter filter) {
        var request = new DeleteAclsRequestData().setFilters(List.of(DeleteAclsRequest.deleteAclsFilter(filter)));
        var response = (DeleteAclsResponseData) node.send(new DeleteAclsRequest.Builder(request));
        var result = response.filterResults().get(0);
        Errors.forCode(result.errorCode()).maybeThrow();
        return new AclDeleteResult(result.matchingAcls().stream()
            .map(DeleteAclsResponse::aclBinding)
            .map(AclDeleteResult.AclBindingDeleteResult::new)
            .toList());
    }
}
