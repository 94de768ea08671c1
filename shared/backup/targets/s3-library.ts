/**
 * All that Synod uses of Amazon's library. The build replaces this file by one with just that code
 * (services/bundle.mjs), so an installed Synod does without the library's packages.
 */
export {
  AbortMultipartUploadCommand,
  CompleteMultipartUploadCommand,
  CreateMultipartUploadCommand,
  DeleteObjectCommand,
  GetObjectCommand,
  HeadObjectCommand,
  ListMultipartUploadsCommand,
  ListObjectsV2Command,
  PutObjectCommand,
  S3Client,
  S3ServiceException,
  UploadPartCommand,
} from '@aws-sdk/client-s3';
export { getProfileName, parseKnownFiles } from '@smithy/core/config';
